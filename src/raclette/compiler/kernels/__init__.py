"""TODO describe this package."""
