package treetest

import (
	"fmt"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"
)

// LongPath returns a file path that is nested in the given number of directories, each with a name of 200 bytes.
func LongPath(levels int, name string) string {
	return strings.Repeat(strings.Repeat("n", 200)+"/", levels) + name
}

// WriteLong writes a file and creates its parent directories. The path may have any length.
func WriteLong(t T, dir, name, content string) {
	t.Helper()
	root, err := os.OpenRoot(dir)
	Must(t, err)
	defer root.Close()
	Must(t, root.MkdirAll(path.Dir(name), 0o755), root.WriteFile(name, []byte(content), 0o644))
}

// HasLong fails the test unless a file has the given content. The path may have any length.
func HasLong(t T, dir, name, want string) {
	t.Helper()
	root, err := os.OpenRoot(dir)
	Must(t, err)
	defer root.Close()
	if got, err := root.ReadFile(name); string(got) != want {
		t.Fatal(fmt.Sprintf("%s has %q, want %q: %.200v", path.Base(name), got, want, err))
	}
}

// AddXattrs gives a file on a Tmpfs many extended attributes, with names of about 250 bytes.
func AddXattrs(t T, file string, count, size int) {
	t.Helper()
	for i := range count {
		Must(t, unix.Setxattr(file, fmt.Sprintf("trusted.%0240d", i), make([]byte, size), 0))
	}
}
