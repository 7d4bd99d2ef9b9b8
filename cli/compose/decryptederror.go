package compose

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/template"
)

// decryptedError returns an error about a line of a decrypted file. The reason must be a fixed text: even the name of a
// variable may be a piece of a secret, if the line is broken.
func decryptedError(path string, line int, reason string) error {
	return fmt.Errorf("%s:%d: %s (the line is not shown, because the file is encrypted)", unpacked(path), line, reason)
}

// dotenvLine matches the line number in an error of the library. Not all have one, and for a quote that is not closed it
// is the end of the file.
var dotenvLine = regexp.MustCompile(`^line \d+: `)

func dotenvMessage(err error) string { return dotenvLine.ReplaceAllString(err.Error(), "") }

// dotenvReason returns a fixed text for an error of the library, which quotes the file.
func dotenvReason(err error) string {
	switch {
	case errors.As(err, new(*template.MissingRequiredError)):
		return "the value requires a variable that is not set: set it, or put the value in single quotes"
	case errors.As(err, new(*template.InvalidTemplateError)):
		return "the value has a $ that does not begin a valid variable: put the value in single quotes"
	case strings.HasPrefix(dotenvMessage(err), "unterminated quoted value"):
		return "the value begins with a quote that is not closed: close it, or put the value in quotes of the other kind"
	}
	return "the line is not NAME=VALUE, with a name of letters, digits and underscores"
}

// failingLine returns the line that causes an error: the last one of the shortest beginning that has the same error.
func failingLine(text []byte, failure error, parse func([]byte) (map[string]string, error)) int {
	lines := slices.Collect(bytes.Lines(text))
	return 1 + sort.Search(len(lines)-1, func(last int) bool {
		_, err := parse(bytes.Join(lines[:last+1], nil))
		return err != nil && dotenvMessage(err) == dotenvMessage(failure)
	})
}

// firstInvalidLine returns the number of the first line that Text refuses.
func firstInvalidLine(data []byte) int {
	return 1 + slices.IndexFunc(bytes.Split(data, []byte("\n")), func(line []byte) bool {
		return !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0
	})
}
