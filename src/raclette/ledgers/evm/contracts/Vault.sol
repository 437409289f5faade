// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

/// Holds ether deposits, and is safe against reentrancy. CarelessVault has two of its lines in the wrong order.
contract Vault {
    mapping(address holder => uint256 amount) public balanceOf;

    function deposit() external payable {
        balanceOf[msg.sender] += msg.value;
    }

    function withdraw() external {
        uint256 amount = balanceOf[msg.sender];
        require(amount > 0, "you have nothing here");
        // Clear the balance before sending, so that a reentrant call finds nothing to withdraw.
        balanceOf[msg.sender] = 0;
        (bool taken, ) = msg.sender.call{value: amount}("");
        require(taken, "not taken");
    }
}
