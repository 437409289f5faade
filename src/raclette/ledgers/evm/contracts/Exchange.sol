// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

interface Token {
    function transfer(address to, uint256 value) external returns (bool);
    function transferFrom(address from, address to, uint256 value) external returns (bool);
}

/// A constant-product exchange of two tokens. It holds a reserve (heap) of each and keeps their product constant: the
/// smaller a reserve, the higher that token's price, so a reserve never runs out.
///
/// Depositors own the reserves in proportion to their shares. Fees stay in the reserves, and so go to the depositors.
contract Exchange {
    address public immutable first;
    address public immutable second;
    /// The reserves. Tokens transferred directly to this contract do not count.
    uint256 public firstHeap;
    uint256 public secondHeap;

    uint256 public totalShares;
    mapping(address holder => uint256 shares) public sharesOf;

    event Deposit(address indexed holder, uint256 shares, uint256 first, uint256 second);
    event Withdrawal(address indexed holder, uint256 shares, uint256 first, uint256 second);
    event Swap(address indexed trader, address indexed given, uint256 amount, uint256 received);

    constructor(address first_, address second_) {
        require(first_ != second_, "a token for itself");
        first = first_;
        second = second_;
    }

    /// Return how much of the other token `amount` of the given one buys. The fee is 3 in 1000.
    function quote(address given, uint256 amount) public view returns (uint256) {
        require(given == first || given == second, "not sold here");
        (uint256 there, uint256 other) = given == first ? (firstHeap, secondHeap) : (secondHeap, firstHeap);
        require(other > 0, "nothing to sell");
        // Without the fee: (there + amount) * (other - received) = there * other.
        return amount * 997 * other / (there * 1000 + amount * 997);
    }

    /// Swap `amount` of one token, which must be approved, for at least `least` of the other. Other trades may move the
    /// price after a quote; the swap reverts if it would return less than `least`.
    function swap(address given, uint256 amount, uint256 least) external returns (uint256 received) {
        received = quote(given, amount);
        require(received >= least, "the price has moved");
        if (given == first) {
            firstHeap += amount;
            secondHeap -= received;
        } else {
            secondHeap += amount;
            firstHeap -= received;
        }
        _take(given, amount);
        _give(given == first ? second : first, received);
        emit Swap(msg.sender, given, amount, received);
    }

    /// Buy `shares` with both tokens, up to a maximum of each. The first depositor pays both maximums, and so sets
    /// the price.
    function deposit(uint256 shares, uint256 mostFirst, uint256 mostSecond) external {
        (uint256 ofFirst, uint256 ofSecond) = (mostFirst, mostSecond);
        if (totalShares == 0) {
            // A share is worth at least one unit of each (geometric mean), so later deposits can be sized precisely.
            require(shares > 0 && shares * shares <= ofFirst * ofSecond, "too many shares, or none");
        } else {
            // Round up, so that shares are never sold below their value.
            ofFirst = firstHeap * shares / totalShares + 1;
            ofSecond = secondHeap * shares / totalShares + 1;
            require(ofFirst <= mostFirst && ofSecond <= mostSecond, "the price has moved");
        }
        firstHeap += ofFirst;
        secondHeap += ofSecond;
        totalShares += shares;
        sharesOf[msg.sender] += shares;
        _take(first, ofFirst);
        _take(second, ofSecond);
        emit Deposit(msg.sender, shares, ofFirst, ofSecond);
    }

    /// Redeem shares for their part of both reserves.
    function withdraw(uint256 shares) external {
        require(shares > 0 && shares <= sharesOf[msg.sender], "more shares than you have, or none");
        uint256 ofFirst = firstHeap * shares / totalShares;
        uint256 ofSecond = secondHeap * shares / totalShares;
        sharesOf[msg.sender] -= shares;
        totalShares -= shares;
        firstHeap -= ofFirst;
        secondHeap -= ofSecond;
        _give(first, ofFirst);
        _give(second, ofSecond);
        emit Withdrawal(msg.sender, shares, ofFirst, ofSecond);
    }

    function _take(address token, uint256 amount) private {
        require(Token(token).transferFrom(msg.sender, address(this), amount), "not paid");
    }

    function _give(address token, uint256 amount) private {
        require(Token(token).transfer(msg.sender, amount), "not paid out");
    }
}
