package route

import (
	"errors"
	"fmt"
	"strings"
)

// readUsers parses users in htpasswd format, separated by line breaks or commas. The errors never contain a
// password hash.
func readUsers(s string) (map[string]string, error) {
	users := map[string]string{}
	for _, line := range strings.FieldsFunc(s, func(c rune) bool { return c == '\n' || c == ',' || c == '\r' }) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		name, hash, found := strings.Cut(line, ":")
		if name = strings.TrimSpace(name); !found || name == "" {
			return nil, errors.New("an entry does not have the form NAME:HASH: write what htpasswd -nB NAME prints")
		}
		// Compose files escape a dollar sign as $$. Other deployment tools pass both characters through, so
		// undo the escaping here.
		hash = strings.ReplaceAll(strings.TrimSpace(hash), "$$", "$")
		if !validHash(hash) {
			return nil, fmt.Errorf("the password of %s is not hashed, or a part of the hash is missing: "+
				"use the output of htpasswd -nB %s, with $$ for each $ in Compose files, and in single quotes in shells", name, name)
		}
		users[name] = hash
	}
	if len(users) == 0 {
		return nil, errors.New("the list of users is empty: write what htpasswd -nB NAME prints")
	}
	return users, nil
}

// validHash reports whether a password hash is complete and uses an algorithm that BasicAuth supports.
func validHash(h string) bool {
	parts := strings.Split(h, "$")
	switch {
	case strings.HasPrefix(h, "{SHA}"):
		return len(h) == len("{SHA}")+28
	case len(parts) != 4 || parts[0] != "":
		return false
	case parts[1] == "apr1":
		return len(parts[2]) <= 8 && len(parts[3]) == 22
	}
	return strings.HasPrefix(parts[1], "2") && len(parts[2]) == 2 && len(parts[3]) == 53
}
