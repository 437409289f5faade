// Key derivation for `keystore.js`, off the page's thread. Posts {progress} from 0 to 1, then {derived}.
import { pbkdf2 } from "/vendor/noble-hashes-2.5.1/pbkdf2.js";
import { scrypt } from "/vendor/noble-hashes-2.5.1/scrypt.js";
import { sha256 } from "/vendor/noble-hashes-2.5.1/sha2.js";

onmessage = ({ data: { passphrase, salt, rounds, N, r, p } }) => {
  let shown = 0;
  const onProgress = progress => progress - shown > 0.02 && postMessage({ progress: (shown = progress) });
  const derived = rounds
    ? pbkdf2(sha256, passphrase, salt, { c: rounds, dkLen: 32 })
    : scrypt(passphrase, salt, { N, r, p, dkLen: 32, onProgress });
  postMessage({ derived });
};
