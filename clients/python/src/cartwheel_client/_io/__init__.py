"""The transports, which carry out the steps of the core on sockets."""
