// The scene, the server, the people and the recorded visit, from the file that `run.py` names.
import { readFileSync } from "node:fs";

export const plan = JSON.parse(readFileSync(process.argv[2], "utf8"));
