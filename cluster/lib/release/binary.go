package release

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// BinaryPath is the path of the binary in the archives and packages for Linux.
const BinaryPath = "usr/bin/shoal"

// ExtractBinary writes the binary of a Linux archive or a .deb to a file. The file appears only if the binary is complete
// and built for the platform. An .rpm is not supported: the archive has the same binary.
func ExtractBinary(packed, target string, platform Platform) error {
	file, err := os.Open(packed)
	if err != nil {
		return err
	}
	defer file.Close()
	content, err := findBinary(bufio.NewReader(file))
	if err == nil {
		err = checkHeader(content, platform)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", packed, err)
	}
	return atomicfile.WriteWith(target, 0o755, func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	})
}

// checkHeader checks the field e_machine of an ELF header, and consumes nothing.
func checkHeader(program *bufio.Reader, want Platform) error {
	const machineOffset = 18
	header, err := program.Peek(machineOffset + 2)
	if err != nil || string(header[:4]) != "\x7fELF" {
		return errors.New("the binary is not a Linux program")
	}
	arch, ok := map[uint16]string{40: "armv7", 62: "amd64", 183: "arm64"}[binary.LittleEndian.Uint16(header[machineOffset:])]
	if !ok {
		arch = "unknown"
	}
	if got := (Platform{OS: "linux", Arch: arch}); got != want {
		return fmt.Errorf("wrong architecture: the binary is for %s, not for %s", got, want)
	}
	return nil
}

func findBinary(packed *bufio.Reader) (*bufio.Reader, error) {
	data, err := unwrapDeb(packed)
	if err != nil {
		return nil, err
	}
	unzipped, err := gzip.NewReader(data)
	if err != nil {
		return nil, fmt.Errorf("not a .tar.gz or a .deb: %w", err)
	}
	archive := tar.NewReader(unzipped)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%s is missing", BinaryPath)
		}
		if err != nil {
			return nil, err
		}
		if path.Clean(header.Name) != BinaryPath || header.Typeflag != tar.TypeReg {
			continue
		}
		if header.Size > MaxFileSize {
			return nil, fmt.Errorf("%s is larger than %d bytes", BinaryPath, MaxFileSize)
		}
		return bufio.NewReader(archive), nil
	}
}

// unwrapDeb returns the member data.tar.gz of a Debian package, which is an ar archive. It returns other input unchanged.
func unwrapDeb(packed *bufio.Reader) (io.Reader, error) {
	const magic = "!<arch>\n"
	if start, _ := packed.Peek(len(magic)); string(start) != magic {
		return packed, nil
	}
	skip := int64(len(magic))
	for {
		var header struct {
			Name [16]byte
			_    [32]byte // time, owner, group and mode
			Size [10]byte
			_    [2]byte
		}
		_, err := io.CopyN(io.Discard, packed, skip)
		if err == nil {
			err = binary.Read(packed, binary.BigEndian, &header)
		}
		if err != nil {
			return nil, fmt.Errorf("the package has no data.tar.gz: %w", err)
		}
		size, err := strconv.ParseInt(strings.TrimSpace(string(header.Size[:])), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("the package is damaged: %w", err)
		}
		if strings.TrimRight(string(header.Name[:]), "/ ") == "data.tar.gz" {
			return io.LimitReader(packed, size), nil
		}
		skip = size + size%2 // Members are padded to an even size.
	}
}
