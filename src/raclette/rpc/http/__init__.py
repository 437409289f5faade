"""The HTTP and WebSocket server: connections, sessions, and the limits that share it among clients."""
