// Package userfile decodes the text files, keys and passwords that users provide. Tools on Windows save them in
// other encodings and formats than shoal reads, so the package converts the data or names the format in its error.
package userfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrNotUTF8 means that a file is text in another encoding, such as Latin-1.
var ErrNotUTF8 = errors.New("not UTF-8")

// Text converts the content of a text file to UTF-8, according to its byte-order mark. A file without a
// byte-order mark must be UTF-8, because other encodings could only be guessed.
//
// With an error, Text returns the content without a byte-order mark. Formats that allow any bytes in comments,
// such as PEM and the files of git, can still parse that content.
func Text(name string, data []byte) ([]byte, error) {
	data = bytes.TrimPrefix(data, []byte("\uFEFF"))
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(data, []byte{0xFF, 0xFE}):
		order = binary.LittleEndian
	case bytes.HasPrefix(data, []byte{0xFE, 0xFF}):
		order = binary.BigEndian
	}
	if order != nil {
		var units []uint16
		for data = data[2:]; len(data) >= 2; data = data[2:] {
			units = append(units, order.Uint16(data))
		}
		return []byte(string(utf16.Decode(units))), nil
	}
	if err := refuseDER(data); err != nil {
		return data, fmt.Errorf("%s: %w", name, err)
	}
	lineAt := func(offset int) int { return 1 + bytes.Count(data[:offset], []byte("\n")) }
	if at := bytes.IndexByte(data, 0); at >= 0 {
		return data, fmt.Errorf("%s:%d: the file is binary, or is UTF-16 without a byte-order mark: save the file as UTF-8", name, lineAt(at))
	}
	for at := 0; at < len(data); {
		r, size := utf8.DecodeRune(data[at:])
		if r == utf8.RuneError && size == 1 {
			return data, fmt.Errorf("%s:%d: the byte %#x is %w: save the file as UTF-8", name, lineAt(at), data[at], ErrNotUTF8)
		}
		at += size
	}
	return data, nil
}
