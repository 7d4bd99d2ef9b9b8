package compose

import (
	"bytes"
	"fmt"

	"github.com/compose-spec/compose-go/v2/dotenv"
)

// expandVariables interprets a file of variables as the library does, and adds them to values. It returns an error if
// the variables that the file uses have more than maxFile bytes together: each line can double the value of the
// previous one. Syntax errors are left to whoever reads the file for its values.
func expandVariables(path string, data []byte, env, values map[string]string) error {
	used := 0
	_ = dotenv.ParseWithFormat(bytes.NewReader(data), path, values, func(name string) (string, bool) {
		value, ok := env[name]
		if !ok {
			value, ok = values[name]
		}
		used += len(value)
		if used > maxFile {
			return "", ok
		}
		return value, ok
	}, "")
	if used > maxFile {
		return fmt.Errorf("%s: more than %d MiB once its variables are replaced: use long variables less often", unpacked(path), maxFile>>20)
	}
	return nil
}
