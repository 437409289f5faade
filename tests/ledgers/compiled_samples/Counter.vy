count: public(uint256)
