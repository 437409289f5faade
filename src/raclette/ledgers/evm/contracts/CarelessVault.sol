// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

/// A vault with a reentrancy bug, which Robber exploits. The DAO lost 3.6 million ether to the same bug in 2016.
/// Vault is the corrected contract.
contract CarelessVault {
    mapping(address holder => uint256 amount) public balanceOf;

    function deposit() external payable {
        balanceOf[msg.sender] += msg.value;
    }

    function withdraw() external {
        uint256 amount = balanceOf[msg.sender];
        require(amount > 0, "you have nothing here");
        // Sending ether runs the receiver's code. If that calls withdraw again, its balance is not yet cleared.
        (bool taken, ) = msg.sender.call{value: amount}("");
        require(taken, "not taken");
        balanceOf[msg.sender] = 0;
    }
}
