"""Operations on power, the boot device and the BMC, and the waits for a boot."""
