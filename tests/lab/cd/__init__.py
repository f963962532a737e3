"""A lab in which a server boots from a virtual CD, in a network without DHCP."""
