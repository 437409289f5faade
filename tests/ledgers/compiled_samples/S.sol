// SPDX-License-Identifier: MIT
pragma solidity ^0.8.0;
contract Greeter {
    string greeting = "Welcome to our club, and enjoy the cheese!";
    error Closed(uint day);
    function enter() external pure { revert Closed(7); }
}
contract Owned { address public immutable owner = msg.sender; }
library Sums { function twice(uint a) external pure returns (uint) { return 2 * a; } }
contract Linked { function four() external pure returns (uint) { return Sums.twice(2); } }
contract Child { uint public age; }
contract Parent { Child public child = new Child(); }
contract Factory { function make() external { new Owned(); } }
