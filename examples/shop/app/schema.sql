-- The service "migrate" runs this file for each release, so every statement must be safe to repeat.
-- A database of any earlier version must work afterwards: add a statement, and change none.
CREATE TABLE IF NOT EXISTS orders (
    id      serial PRIMARY KEY,
    shipped boolean NOT NULL DEFAULT false
);

-- The column is optional, because old orders have no upload, and the old version takes orders during the update.
ALTER TABLE orders ADD COLUMN IF NOT EXISTS upload text;
ALTER TABLE orders ALTER COLUMN upload DROP NOT NULL;
