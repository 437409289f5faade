"""Every rule that decides something by a number, asked at its borders and computed a second time.

A *case* is one chain: parameters drawn from the protocol's own model (the ends of each range and small odd numbers most
of all), a committee of one to ten, stakes of nothing and one. Its engines are asked what they would take: a certificate
with exactly a quorum, and with one seat less; a header a second too early; the reward of the last block before it
halves. The answers are compared with what the words of the paper and of `spec/` give, computed slowly beside them. One
file a protocol; none asks the code under test what is right.
"""
