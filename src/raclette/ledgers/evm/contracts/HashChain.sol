// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

/// Repeated hashing, a workload for `raclette bench evm`.
contract HashChain {
    function run(uint256 length) external pure returns (bytes32 link) {
        for (uint256 i = 0; i < length; i++) link = keccak256(abi.encode(link, i));
    }
}
