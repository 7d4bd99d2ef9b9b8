-- The service "migrate" runs this file for each release, so every statement must be safe to repeat.
CREATE TABLE IF NOT EXISTS orders (
    id      serial PRIMARY KEY,
    upload  text NOT NULL,
    shipped boolean NOT NULL DEFAULT false
);
