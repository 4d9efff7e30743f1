/** Each step runs once in a network's life. To change the tables, add a step and deploy. */
export const migrations = [
  `CREATE TABLE account (
     key TEXT PRIMARY KEY,
     name TEXT NOT NULL UNIQUE COLLATE NOCASE,
     coins INTEGER NOT NULL CHECK (coins >= 0)
   ) STRICT;
   CREATE TABLE lot (
     id INTEGER PRIMARY KEY,
     title TEXT NOT NULL,
     seller TEXT NOT NULL REFERENCES account (name),
     bidder TEXT REFERENCES account (name),
     price INTEGER NOT NULL,
     closes INTEGER NOT NULL,
     isClosed INTEGER NOT NULL DEFAULT 0
   ) STRICT;
   CREATE INDEX lot_by_end ON lot (isClosed, closes)`,

  // This step adds a count of bids and a list of activity, and fills both from what a running market has.
  `ALTER TABLE lot ADD bids INTEGER NOT NULL DEFAULT 0;
   UPDATE lot SET bids = 1 WHERE bidder IS NOT NULL;
   CREATE TABLE activity (
     id INTEGER PRIMARY KEY,
     time INTEGER NOT NULL,
     kind TEXT NOT NULL,
     who TEXT NOT NULL,
     whom TEXT,
     coins INTEGER,
     text TEXT
   ) STRICT;
   INSERT INTO activity (time, kind, who, whom, coins, text)
     SELECT closes, 'won', bidder, seller, price, title FROM lot WHERE isClosed AND bidder IS NOT NULL ORDER BY closes, id`,

  // The key that opened an account becomes its first device.
  `CREATE TABLE device (
     key TEXT NOT NULL,
     account TEXT NOT NULL REFERENCES account (name),
     label TEXT NOT NULL,
     isLinked INTEGER NOT NULL,
     PRIMARY KEY (account, key)
   ) STRICT;
   CREATE UNIQUE INDEX device_by_key ON device (key) WHERE isLinked;
   INSERT INTO device SELECT key, name, 'First device', 1 FROM account ORDER BY rowid`
]
