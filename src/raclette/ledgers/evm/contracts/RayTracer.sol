// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

/// Renders three reflective spheres on a chequered floor: an arithmetic workload for `raclette bench evm`. Lengths are
/// fixed-point numbers, in millionths.
contract RayTracer {
    int256 private constant ONE = 1e6;

    struct Vector {
        int256 x;
        int256 y;
        int256 z;
    }

    /// Return the image row by row, one byte for each pixel: 0 is black, 255 white.
    function paint(uint256 width, uint256 height) external pure returns (bytes memory dots) {
        dots = new bytes(width * height);
        for (uint256 i = 0; i < dots.length; i++) {
            int256 right = (2 * int256(i % width) + 1) * ONE / int256(width) - ONE;
            int256 up = (int256(height) - 2 * int256(i / width) - 1) * ONE / int256(width);
            int256 light = look(Vector(0, 0, 0), unit(Vector(right, up, 2 * ONE)), 3);
            dots[i] = bytes1(uint8(uint256(light * 255 / ONE)));
        }
    }

    /// Return the brightness of the ray from `place` in direction `way`, with up to `mirrors` reflections.
    function look(Vector memory place, Vector memory way, uint256 mirrors) private pure returns (int256) {
        int256 nearest = type(int256).max;
        Vector memory centre;
        for (int256 i = -1; i <= 1; i++) {
            Vector memory other = Vector(i * 5 * ONE / 2, 0, (7 - i) * ONE);
            int256 distance = meet(place, way, other);
            if (distance < nearest) (nearest, centre) = (distance, other);
        }
        if (nearest == type(int256).max) return background(place, way);
        place = add(place, way, nearest);
        Vector memory outwards = add(place, centre, -ONE);
        int256 light = dot(outwards, Vector(ONE * 2 / 3, ONE * 2 / 3, -ONE / 3));
        if (light < 0) light = 0;
        if (mirrors == 0) return light;
        return (light + 2 * look(place, unit(add(way, outwards, -2 * dot(way, outwards))), mirrors - 1)) / 3;
    }

    /// Return the distance at which the ray hits the unit sphere around `centre`; the maximum int256 if it misses.
    function meet(Vector memory place, Vector memory way, Vector memory centre) private pure returns (int256) {
        Vector memory there = add(centre, place, -ONE);
        int256 along = dot(there, way);
        int256 inside = ONE - dot(there, there) + along * along / ONE;
        if (inside <= 0) return type(int256).max;
        int256 distance = along - root(inside);
        // Ignore the hit at the origin of a ray that this sphere reflected.
        return distance > ONE / 1000 ? distance : type(int256).max;
    }

    /// Return the brightness of the floor, one unit below the camera, or of the sky.
    function background(Vector memory place, Vector memory way) private pure returns (int256) {
        if (way.y >= -ONE / 50) return (ONE + way.y) / 2;
        Vector memory floor = add(place, way, (place.y + ONE) * ONE / -way.y);
        return ((floor.x + 100 * ONE) / ONE + floor.z / ONE) % 2 == 0 ? ONE / 5 : ONE * 4 / 5;
    }

    /// a + b * factor
    function add(Vector memory a, Vector memory b, int256 factor) private pure returns (Vector memory) {
        return Vector(a.x + b.x * factor / ONE, a.y + b.y * factor / ONE, a.z + b.z * factor / ONE);
    }

    function dot(Vector memory a, Vector memory b) private pure returns (int256) {
        return (a.x * b.x + a.y * b.y + a.z * b.z) / ONE;
    }

    /// Return the vector scaled to length one.
    function unit(Vector memory a) private pure returns (Vector memory) {
        int256 length = root(dot(a, a));
        return Vector(a.x * ONE / length, a.y * ONE / length, a.z * ONE / length);
    }

    /// Return the square root, by Heron's method.
    function root(int256 a) private pure returns (int256 guess) {
        guess = a + ONE;
        for (int256 next = guess / 2 + 1; next < guess; next = (guess + a * ONE / guess) / 2) guess = next;
    }
}
