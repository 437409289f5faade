import { onchainTable } from "ponder";

export const transfer = onchainTable("transfer", (t) => ({ id: t.text().primaryKey(), value: t.integer(), supply: t.integer() }));
