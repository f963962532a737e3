"""Serial consoles from other sources than IPMI. Each module implements `bmc.consoles.ConsoleSource`."""
