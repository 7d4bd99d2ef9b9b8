package api

import (
	"strings"
)

// legacyNote derives the code and the fields of a note or a warning from its text, which is all that release 0.4.0
// has stored with tasks, nodes and volumes. It knows only the notes that decide something.
func legacyNote(text string) Note {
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
	case begins("its network cannot be set up: "):
		note.Code = ReasonNetworkFailed
	case strings.Contains(text, ", INCOMPLETE: "):
		note.Code = ReasonPartialRestore
	}
	return note
}

// legacyTaskWarnings splits the joined warnings of a task's status.
func legacyTaskWarnings(joined string) (notes []Note) {
	if joined == "" {
		return nil
	}
	for part := range strings.SplitSeq(joined, "; ") {
		note := legacyNote(part)
		// The warning about hidden files may have a second clause, and only warnings about image volumes follow it.
		if last := len(notes) - 1; last >= 0 && notes[last].Code == ReasonHiddenFiles && note.Code == "" {
			notes[last].Text += "; " + part
			continue
		}
		notes = append(notes, note)
	}
	return notes
}

// legacyOutcomeNotes splits the text of a volume's outcome before each clause about another member of its group.
func legacyOutcomeNotes(text string) (notes []Note) {
	for i, part := range strings.Split(text, "; volume ") {
		if i > 0 {
			part = "volume " + part
		}
		notes = append(notes, legacyNote(part))
	}
	return notes
}
