# pragma version 0.4.3

event Added:
    amount: uint256

count: public(uint256)


@external
def add(amount: uint256):
    assert amount > 0, "nothing to add"
    self.count += amount
    log Added(amount=amount)
