import { ponder } from "ponder:registry";
import { transfer } from "ponder:schema";

ponder.on("Token:Transfer", async ({ event, context }) => {
  const supply = await context.client.readContract({ ...context.contracts.Token, functionName: "totalSupply" });
  await context.db.insert(transfer).values({ id: event.id, value: Number(event.args.value), supply: Number(supply) });
});
