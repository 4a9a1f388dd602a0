"""Tests of the AWS stacks, the environments and the emulator that they run on."""
