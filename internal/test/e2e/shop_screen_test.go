package e2e

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"
)

const screenWidth = 80

var upInTerminal = fmt.Sprintf(`TERM=xterm script -qec "stty rows 24 cols %d; $0 up" /dev/null`, screenWidth)

// releaseAtTerminal is release for a user who watches. At most maxLines may stay on the screen.
func (o *shopOwner) releaseAtTerminal(t *testing.T, maxLines int) error {
	o.raiseVersion(t)
	o.productionVersion = o.folderVersion
	return o.upAtTerminal(t, maxLines)
}

func (o *shopOwner) upAtTerminal(t *testing.T, maxLines int) error {
	result := o.shell(upInTerminal)
	lines := remainingLines(t, result.Stdout)
	screen := strings.Join(lines, "\n")
	t.Logf("$ shoal up\n%s", screen)
	rows := 0
	for _, line := range lines {
		if strings.HasPrefix(line, "Warning:") {
			return fmt.Errorf("the example must deploy without a warning: %s", line)
		}
		rows += 1 + (utf8.RuneCountInString(line)-1)/screenWidth
	}
	if result.Code != 0 || rows > maxLines || !strings.HasSuffix(screen, "https://shop.test") {
		return fmt.Errorf("shoal up: exit code %d and %d lines, want 0 and at most %d lines that end with the URL", result.Code, rows, maxLines)
	}
	return nil
}

var (
	cursorUp   = regexp.MustCompile(`\x1b\[(\d+)A`)
	escapeCode = regexp.MustCompile(`\x1b\[[\d;]*[A-Za-z]|\r`)
)

// remainingLines returns what stays on a terminal. shoal overwrites or erases all lines over which it moves the cursor up.
func remainingLines(t *testing.T, output string) (lines []string) {
	for line := range strings.Lines(output) {
		for _, move := range cursorUp.FindAllStringSubmatch(line, -1) {
			n, err := strconv.Atoi(move[1])
			if err != nil || n > len(lines) {
				t.Fatalf("the cursor leaves the command's output: %q", output)
			}
			lines = lines[:len(lines)-n]
		}
		lines = append(lines, escapeCode.ReplaceAllString(strings.TrimSuffix(line, "\n"), ""))
	}
	return lines
}
