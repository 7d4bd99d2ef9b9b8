package backup

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// DamagedSuffix is appended to the name of a restored file that has zeros in place of lost data. If the file
// kept its original name, programs would assume that it is intact.
const DamagedSuffix = ".shoal-damaged"

// maxName is the maximum length of a file name on common file systems.
const maxName = 255

// Damage describes the data that a partial restore could not restore.
type Damage struct {
	Files []DamagedFile
	// Unlisted is the number of entries whose names are unknown because the snapshot's list of files is damaged.
	Unlisted int
}

// DamagedFile is a file whose data is partly or completely lost.
type DamagedFile struct {
	Path string
	Lost int64 // number of bytes lost; 0 for a hard link to a damaged file
	// KeptAs is the path at which the remaining data of the damaged file was restored, or "" if the file was omitted.
	KeptAs string
}

// Any reports whether any file or data could not be restored.
func (d Damage) Any() bool { return len(d.Files) > 0 || d.Unlisted > 0 }

// Summary describes the damage in one line that names at most limit files, or returns "" if there is none.
func (d Damage) Summary(limit int) string {
	var names, parts []string
	for _, f := range d.Files[:min(limit, len(d.Files))] {
		names = append(names, fmt.Sprintf("%.200q", f.Path))
	}
	if len(d.Files) > limit {
		names = append(names, fmt.Sprintf("and %d more", len(d.Files)-limit))
	}
	if len(d.Files) > 0 {
		parts = append(parts, fmt.Sprintf("data is lost in %s (%s)", countFiles(len(d.Files)), strings.Join(names, ", ")))
	}
	if d.Unlisted > 0 {
		parts = append(parts, fmt.Sprintf("the names and data of %s are lost", countFiles(d.Unlisted)))
	}
	return strings.Join(parts, ", and ")
}

// planPartial lists the files that have lost data, and the hard links whose target file is damaged or unknown.
func planPartial(files []tree.File, lost map[*tree.File]int64) (damaged []DamagedFile) {
	isWhole := make(map[string]bool, len(files))
	for i := range files {
		isWhole[files[i].Path] = lost[&files[i]] == 0
	}
	for i := range files {
		f := &files[i]
		brokenLink := f.Kind == tree.Hardlink && !isWhole[f.Target]
		if lost[f] == 0 && !brokenLink {
			continue
		}
		d := DamagedFile{Path: f.Path, Lost: lost[f]}
		name := f.Path + DamagedSuffix
		_, isTaken := isWhole[name]
		isPossible := !isTaken && len(path.Base(name)) <= maxName && tree.CheckPath(name) == nil
		if isPossible && dataSize(f) > lost[f] {
			d.KeptAs = name
		}
		damaged = append(damaged, d)
	}
	return damaged
}

func dataSize(f *tree.File) (size int64) {
	for _, e := range f.Extents {
		size += e.Length
	}
	return size
}

// setAside renames or removes the partly written copies of damaged files. It returns the entries that the
// restore still has to finish, with their new names.
func setAside(dir string, files []tree.File, damaged []DamagedFile) ([]tree.File, error) {
	if len(damaged) == 0 {
		return files, nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	keptAs := map[string]string{}
	for _, d := range damaged {
		keptAs[d.Path] = d.KeptAs
		if d.KeptAs != "" {
			err = root.Rename(d.Path, d.KeptAs)
		} else {
			err = root.RemoveAll(d.Path)
		}
		if err != nil {
			return nil, err
		}
	}
	for i, f := range files {
		if name, isDamaged := keptAs[f.Path]; isDamaged {
			files[i].Path = name
		}
	}
	return slices.DeleteFunc(files, func(f tree.File) bool { return f.Path == "" }), nil
}

// salvageManifest decodes the file entries that lie entirely within the readable chunks of a damaged
// manifest. A lost chunk is nil in parts.
func salvageManifest(parts [][]byte, x *index) (m manifest) {
	for start := 0; start < len(parts); {
		length := slices.IndexFunc(parts[start:], func(part []byte) bool { return part == nil })
		if length < 0 {
			length = len(parts) - start
		}
		data := slices.Concat(parts[start : start+length]...)
		if start > 0 {
			data = skipToEntry(data, x)
		}
		run, _ := decodeManifest(data, 0) // the error is expected: decoding stops at the entry that the next lost chunk truncates
		m.files = append(m.files, run.files...)
		m.chunks = append(m.chunks, run.chunks...)
		start += length + 1
	}
	return m
}

// skipToEntry finds the start of a manifest entry in data that begins in the middle of an entry. It
// recognizes a real entry because only a real entry ends with the ID of a known chunk. The first recognized
// entry is skipped too, because its path may be truncated.
//
// Random bytes can look like the start of a long entry that ends where a much later real entry ends. So the
// function chooses the entry that ends first, and not the one that starts first.
func skipToEntry(data []byte, x *index) []byte {
	isKnown := func(id chunkID) bool { return x.chunks[id].pack != nil }
	end := len(data)
	for start := 0; start < end; start++ {
		_, chunks, rest, err := decodeFile(data[start:end])
		if err != nil || len(chunks) == 0 || !isKnown(chunks[len(chunks)-1]) {
			continue
		}
		next := data[end-len(rest):]
		hasMoreChunks := len(next) >= len(chunkID{}) && isKnown(chunkID(next))
		if !hasMoreChunks {
			end -= len(rest)
		}
	}
	return data[end:]
}
