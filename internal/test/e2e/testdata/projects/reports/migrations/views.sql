CREATE OR REPLACE VIEW report AS SELECT 'report v1: ' || product AS line FROM sales;
INSERT INTO migration_runs DEFAULT VALUES;
