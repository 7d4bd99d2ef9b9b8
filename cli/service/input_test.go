package service

import (
	"io"
	"os"
	"testing"
)

func TestUnreadData(t *testing.T) {
	pipe, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = pipe.Close(), writer.Close() }()
	file, err := os.Open("input_test.go")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	if hasUnreadData(pipe) {
		t.Error("an idle pipe, as under ssh, has data")
	}
	if _, err := writer.WriteString("data"); err != nil || writer.Close() != nil {
		t.Fatal("cannot fill the pipe:", err)
	}
	for _, f := range []*os.File{pipe, file} {
		if !hasUnreadData(f) {
			t.Errorf("%s has no data", f.Name())
		}
		if data, err := io.ReadAll(f); err != nil || len(data) == 0 || hasUnreadData(f) {
			t.Errorf("%s: the check has consumed the data, or still finds some: %v", f.Name(), err)
		}
	}
}
