"""``workshop trial`` from the command line, on a lab of its own."""
