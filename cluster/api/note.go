package api

import (
	"slices"
	"strings"
)

// Note is a warning or a remark: a text for people, and a code with its fields for programs.
//
// In a response, each list of notes accompanies a field that has only the texts.
type Note struct {
	Text string
	Code ReasonCode `json:",omitempty"`
	// Name is the name or ID of the object that the note is about.
	Name string `json:",omitempty"`
	// Label is the key of the label that the note is about.
	Label string `json:",omitempty"`
	// Path and Port are a path and a TCP port inside a container.
	Path string `json:",omitempty"`
	Port uint32 `json:",omitempty"`
	// LastPort is set if the note is about a range of ports that begins with Port.
	LastPort uint32 `json:",omitempty"`
}

// Ports returns the ports that a note is about.
func (n Note) Ports() PortRange {
	return PortRange{First: uint16(n.Port), Last: uint16(max(n.Port, n.LastPort))}
}

// NewNotes returns a note for each text. They have the same code, and no fields.
func NewNotes(code ReasonCode, texts ...string) (notes []Note) {
	for _, text := range texts {
		notes = append(notes, Note{Text: text, Code: code})
	}
	return notes
}

// NoteTexts returns the texts of notes.
func NoteTexts(notes []Note) (texts []string) {
	for _, note := range notes {
		texts = append(texts, note.Text)
	}
	return texts
}

// JoinNotes returns the texts of notes as one message.
func JoinNotes(notes []Note) string { return strings.Join(NoteTexts(notes), noteSeparator) }

const noteSeparator = "; "

// NotesWith returns the notes that have one of the given codes.
func NotesWith(notes []Note, codes ...ReasonCode) (found []Note) {
	for _, note := range notes {
		if slices.Contains(codes, note.Code) {
			found = append(found, note)
		}
	}
	return found
}

// SetNotes replaces the notes of an explanation.
func (e *Explanation) SetNotes(notes []Note) { e.Notes, e.CodedNotes = NoteTexts(notes), notes }

// SetWarnings replaces the warnings of a dry run.
func (p *Preview) SetWarnings(notes []Note) { p.Warnings, p.CodedWarnings = NoteTexts(notes), notes }

// AllOutcomeNotes returns the text of the outcome in parts: the first is about the volume itself, and each of the others
// is about another member of its group.
func (s VolumeStatus) AllOutcomeNotes() []Note { return outcomeNotes(s.Outcome, s.OutcomeNotes) }

// AllOutcomeNotes is the same as the method of VolumeStatus.
func (v *Volume) AllOutcomeNotes() []Note { return outcomeNotes(v.Outcome, v.OutcomeNotes) }

func outcomeNotes(outcome *VolumeOutcome, given []Note) []Note {
	if outcome == nil || len(given) > 0 {
		return given
	}
	return NewNotes("", outcome.Text)
}

// SetOutcomeNotes replaces the text of an outcome that has not been stored yet.
func (v *Volume) SetOutcomeNotes(notes []Note) {
	v.Outcome.Text = JoinNotes(notes)
	v.OutcomeNotes = notes
}

// NoticeCode returns the code of the operation's Notice.
func (op *VolumeOperation) NoticeCode() ReasonCode {
	if op.Incomplete {
		return ReasonPartialRestore
	}
	return ""
}
