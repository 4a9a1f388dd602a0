"""What all service managers share: their interface, the state of a service, and their tools."""
