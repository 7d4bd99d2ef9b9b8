CREATE TABLE sales (product text PRIMARY KEY);

CREATE TABLE migration_runs (at timestamptz DEFAULT now());
