package api

import (
	"strings"
)

// warningFromText derives the code and the fields of a task's warning from its text. It knows only the warnings that decide
// something.
func warningFromText(text string) Note {
	note := Note{Text: text}
	rest := ""
	begins := func(prefix string) (ok bool) {
		rest, ok = strings.CutPrefix(text, prefix)
		return ok
	}
	switch {
	case begins("the image's VOLUME "):
		rest, _, complete := strings.Cut(rest, ": its data is in an anonymous volume, and is lost when the task is replaced")
		if path, mount, ok := strings.Cut(rest, " is not stored in "); ok && complete {
			note.Code, note.Path, note.Name = ReasonImageVolume, path, mount
		}
	case begins("started with earlier data: "):
		note.Code = ReasonEarlierData
	case begins("newer project files are not used: "):
		note.Code = ReasonHiddenFiles
	}
	return note
}

// warningsFromText splits the joined warnings of a task's status.
func warningsFromText(joined string) (notes []Note) {
	if joined == "" {
		return nil
	}
	for part := range strings.SplitSeq(joined, "; ") {
		note := warningFromText(part)
		// The warning about hidden files may have a second clause, and only warnings about image volumes follow it.
		if last := len(notes) - 1; last >= 0 && notes[last].Code == ReasonHiddenFiles && note.Code == "" {
			notes[last].Text += "; " + part
			continue
		}
		notes = append(notes, note)
	}
	return notes
}
