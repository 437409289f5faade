import { db } from "ponder:api";
import { transfer } from "ponder:schema";
import { Hono } from "hono";

export default new Hono().get("/transfers", async (c) => c.json(await db.select().from(transfer).orderBy(transfer.id)));
