// Package userfile decodes the text files, keys and passwords that users provide. Tools on Windows save them in
// other encodings and formats than shoal reads, so the package converts the data or names the format in its error.
package userfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// Text converts the content of a text file to UTF-8, according to its byte-order mark. A file without a
// byte-order mark must be UTF-8, because other encodings could only be guessed.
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
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	line := 1
	for rest := data; len(rest) > 0; {
		r, size := utf8.DecodeRune(rest)
		switch {
		case r == utf8.RuneError && size == 1:
			return nil, fmt.Errorf("%s:%d: the byte %#x is not UTF-8: save the file as UTF-8", name, line, rest[0])
		case r == 0:
			return nil, fmt.Errorf("%s:%d: the file is binary, or is UTF-16 without a byte-order mark: save the file as UTF-8", name, line)
		case r == '\n':
			line++
		}
		rest = rest[size:]
	}
	return data, nil
}
