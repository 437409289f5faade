"""Page handlers, one module per kind of page: `show(reader, …)` collects the template's values."""
