package format

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

const odd = "a\nb\x1b[2J\u009b\u202eü"

// oddTable returns a table in which every type of field (string, labels and list) holds the same text with
// control characters.
func oddTable() Table {
	return Table{
		Headers: map[string]string{"Name": "NAME", "Labels": "LABELS", "List": "LIST"}, Default: `{{.Name}}\t{{.Labels}}`,
		Rows: []Row{{"Name": odd, "Labels": Labels{"k": odd}, "List": []string{odd}}},
	}
}

// TestControlCharacters checks that control characters are escaped in tables and on terminals, while output
// meant for programs keeps the values unchanged.
func TestControlCharacters(t *testing.T) {
	const shown, asIs = `a\nb\x1b[2J\u009b\u202eü`, odd
	quoted := `"a\nb\u001b[2J` + "\u009b\u202eü" + `"` // The value is quoted the way encoding/json quotes it.
	object := func(string) (Object, error) { return Object{Value: map[string]string{"Name": odd}}, nil }
	for _, test := range []struct {
		name           string
		print          func(io.Writer) error
		file, terminal string
	}{
		{name: "table", print: func(w io.Writer) error { return oddTable().Write(w, "") }, file: shown, terminal: shown},
		{name: "table of labels", print: func(w io.Writer) error { return oddTable().Write(w, `table {{.Label "k"}} {{join .List ","}}`) }, file: shown + " " + shown, terminal: shown + " " + shown},
		{name: "template", print: func(w io.Writer) error { return oddTable().Write(w, "{{.Name}}") }, file: asIs, terminal: shown},
		{name: "JSON", print: func(w io.Writer) error { return oddTable().Write(w, "json") }, file: quoted, terminal: quoted},
		{name: "JSON in a template", print: func(w io.Writer) error { return oddTable().Write(w, "{{json .Name}}") }, file: quoted, terminal: `"a\nb\u001b[2J\u009b\u202eü"`},
		{name: "object", print: func(w io.Writer) error { return Inspect(w, []string{"x"}, "{{.Name}}", object) }, file: asIs, terminal: "a\nb\\x1b[2J\\u009b\\u202eü"},
		{name: "object as JSON", print: func(w io.Writer) error { return Inspect(w, []string{"x"}, "", object) }, file: quoted, terminal: quoted},
		{name: "one", print: func(w io.Writer) error { return One(w, "{{.}}", odd) }, file: asIs, terminal: "a\nb\\x1b[2J\\u009b\\u202eü"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var file bytes.Buffer
			if err := test.print(visible.NewWriter(&file)); err != nil || !strings.Contains(file.String(), test.file) {
				t.Errorf("in a file: %q, want %q (%v)", file.String(), test.file, err)
			}
			if got := onScreen(t, test.print); !strings.Contains(got, test.terminal) {
				t.Errorf("on a terminal: %q, want %q", got, test.terminal)
			}
		})
	}
}

// TestContinued checks that rows which continue an earlier table are printed without column headers, and that
// their control characters are escaped as in any other table.
func TestContinued(t *testing.T) {
	table := oddTable()
	table.Continued = true
	for how, want := range map[string]string{
		"": `a\nb\x1b[2J\u009b\u202eü  k=a\nb\x1b[2J\u009b\u202eü` + "\n", `table {{.Name}}`: `a\nb\x1b[2J\u009b\u202eü` + "\n", "{{.Name}}": odd + "\n",
	} {
		var out bytes.Buffer
		if err := table.Write(visible.NewWriter(&out), how); err != nil || out.String() != want {
			t.Errorf("%q: %q, want %q (%v)", how, out.String(), want, err)
		}
	}
}

// onScreen runs print on a pseudo-terminal and returns the text that the terminal receives.
func onScreen(t *testing.T, print func(io.Writer) error) string {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	testenv.Need(t, testenv.Available("a pseudo-terminal", err))
	defer screen.Close()
	if err := unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	testenv.Need(t, testenv.Available("a pseudo-terminal", err))
	defer program.Close() // Closing the file a second time is harmless.
	mode, err := unix.IoctlGetTermios(int(program.Fd()), unix.TCGETS)
	if err != nil {
		t.Fatal(err)
	}
	mode.Oflag &^= unix.OPOST // Turn off output processing, which would add carriage returns.
	if err := unix.IoctlSetTermios(int(program.Fd()), unix.TCSETS, mode); err != nil {
		t.Fatal(err)
	}
	if err := print(visible.NewWriter(program)); err != nil {
		t.Fatal(err)
	}
	_ = program.Close()
	// The read always ends with an error, because the program's side of the terminal has been closed.
	text, _ := io.ReadAll(screen)
	return string(text)
}
