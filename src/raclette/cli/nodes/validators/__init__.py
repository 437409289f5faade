"""The commands `raclette validators …`."""
