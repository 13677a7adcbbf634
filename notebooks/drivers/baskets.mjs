// Save baskets from three workers, with node-postgres. The runbook page "drivers" explains the settings.
//
//     npm install pg
//     node baskets.mjs [--defaults]
//
// It reads PGHOST (one address), PGPORT, PGUSER, PGPASSWORD and PGDATABASE, and needs:
// create table baskets (key uuid primary key)

import { randomUUID } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { Pool } from "pg";

const INSERT = "insert into baskets values ($1) on conflict (key) do update set key = excluded.key";
const PAUSE_MS = 250;

let pool;
if (process.argv.includes("--defaults")) {
  pool = new Pool();
} else {
  pool = new Pool({ connectionTimeoutMillis: 5000, keepAlive: true, keepAliveInitialDelayMillis: 4000 });
  pool.on("error", (error) => console.error(`idle connection lost: ${error.message}`));
  pool.on("connect", (client) => client.on("error", () => {})); // its query fails instead
}

async function work(worker) {
  let key = randomUUID();
  while (true) {
    try {
      await pool.query(INSERT, [key]);
      console.log(`basket ${key} saved by ${worker}`);
      key = randomUUID();
    } catch (error) {
      // It may have been committed, so the retry keeps the key.
      console.error(`${worker} will retry: ${error.message}`);
    }
    await setTimeout(PAUSE_MS);
  }
}

await Promise.all(["worker-0", "worker-1", "worker-2"].map(work));
