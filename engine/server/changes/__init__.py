"""The services that record changes and answer questions about them."""
