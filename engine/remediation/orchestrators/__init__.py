"""Support for orchestrators, with one package for each and the code that they share."""
