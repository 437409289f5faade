// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

/// The sieve of Eratosthenes, a memory workload for `raclette bench evm`.
contract Sieve {
    /// Return the number of primes up to `end`.
    function run(uint256 end) external pure returns (uint256 primes) {
        bool[] memory crossed = new bool[](end + 1);
        for (uint256 i = 2; i <= end; i++) {
            if (crossed[i]) continue;
            primes++;
            for (uint256 j = i * i; j <= end; j += i) crossed[j] = true;
        }
    }
}
