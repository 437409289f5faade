// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

/// An ERC-20 token: a table of balances, in which a transfer changes two entries.
contract Token {
    string public name;
    string public symbol;
    /// For display only: wallets show 1 for a balance of 10**18.
    uint8 public constant decimals = 18;
    /// The account that deployed this contract; only it can mint.
    address public immutable owner = msg.sender;

    uint256 public totalSupply;
    mapping(address holder => uint256 amount) public balanceOf;
    /// The amount that a holder allows a spender, such as an exchange, to transfer.
    mapping(address holder => mapping(address spender => uint256 amount)) public allowance;

    event Transfer(address indexed from, address indexed to, uint256 value);
    event Approval(address indexed owner, address indexed spender, uint256 value);

    constructor(string memory name_, string memory symbol_) {
        name = name_;
        symbol = symbol_;
    }

    /// Create `value` new tokens. The event names the zero address as the sender.
    function mint(address to, uint256 value) external {
        require(msg.sender == owner, "only the owner mints");
        totalSupply += value;
        balanceOf[to] += value;
        emit Transfer(address(0), to, value);
    }

    function transfer(address to, uint256 value) external returns (bool) {
        _move(msg.sender, to, value);
        return true;
    }

    /// Allow `spender` to transfer up to `value` of the caller's tokens in total. The maximum uint256 means unlimited.
    function approve(address spender, uint256 value) external returns (bool) {
        allowance[msg.sender][spender] = value;
        emit Approval(msg.sender, spender, value);
        return true;
    }

    function transferFrom(address from, address to, uint256 value) external returns (bool) {
        uint256 allowed = allowance[from][msg.sender];
        require(allowed >= value, "more than was allowed");
        if (allowed != type(uint256).max) allowance[from][msg.sender] = allowed - value;
        _move(from, to, value);
        return true;
    }

    function _move(address from, address to, uint256 value) private {
        require(to != address(0), "nobody has this address");
        require(balanceOf[from] >= value, "more than there is");
        balanceOf[from] -= value;
        balanceOf[to] += value;
        emit Transfer(from, to, value);
    }
}
