"""Transaction tracers in geth's formats (`calls`, `steps`, `touched`) and Parity's (`parity`, `opcodes`)."""
