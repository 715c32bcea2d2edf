// Applies each packet of the group "ledger" once. Set DATABASE_URL and WAYSTATION_ADDR; worker.sql has the tables.
import pg from "pg";
import { Client, type Packet, Retry } from "waystation";

async function apply(packet: Packet): Promise<void> {
  const db = new pg.Client(process.env.DATABASE_URL).on("error", console.error);
  try {
    await db.connect().catch((error: unknown) => {
      throw new Retry({ message: String(error), uncharged: true }); // an outage must not use up the attempts
    });
    await db.query("BEGIN");
    const { rowCount } = await db.query("INSERT INTO applied (key) VALUES ($1) ON CONFLICT DO NOTHING", [packet.key]);
    if (rowCount) await db.query("INSERT INTO ledger (repo, entry) VALUES ($1, $2)", [packet.repo, packet.text]);
    await db.query("COMMIT");
  } finally {
    await db.end(); // rolls back after an error
  }
}

await new Client().work("ledger", apply, { repos: ["*"], concurrency: 4 });
