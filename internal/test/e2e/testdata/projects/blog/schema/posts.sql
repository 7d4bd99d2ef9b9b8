CREATE TABLE posts (title varchar(100) PRIMARY KEY);
