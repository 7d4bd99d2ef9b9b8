package api

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
)

// Question is a decision that the user must make before a change is applied. Without an answer, the change is refused.
type Question struct {
	Kind QuestionKind
	// Subject distinguishes the questions of one kind, for example by a path or by the name of a volume.
	Subject string
	// Text says what happens if the change continues, and how to remove the cause.
	Text string
	// Choices is empty if the user can only continue or cancel.
	Choices []Choice `json:",omitempty"`
	// FormerService is set if the question applies only if this service has left the stack's files, as after a rename.
	// Only the client knows the files.
	FormerService string `json:",omitempty"`
}

// ID identifies a question, also in a later plan of the same deployment.
func (q Question) ID() string { return string(q.Kind) + " " + q.Subject }

// Answered has the IDs of the questions that the user has answered.
type Answered []string

// AnsweredHeader is the HTTP header in which the update of a service has Answered, as a JSON array. Docker's clients
// cannot ask, and do not send it.
const AnsweredHeader = "Shoal-Answered"

// Open returns the questions that have no answer.
func (a Answered) Open(questions []Question) []Question {
	return slices.DeleteFunc(slices.Clone(questions), func(q Question) bool { return slices.Contains(a, q.ID()) })
}

// With returns a list that also has the IDs of these questions.
func (a Answered) With(questions ...Question) Answered {
	a = slices.Clone(a)
	for _, q := range questions {
		a = append(a, q.ID())
	}
	return a
}

// RefuseUnanswered returns the error for a change whose questions have no answer, or nil if there are none.
func RefuseUnanswered(questions ...Question) error {
	if len(questions) == 0 {
		return nil
	}
	var lines []string
	for _, q := range questions {
		lines = append(lines, q.Text)
	}
	err := errdefs.ErrFailedPrecondition.WithMessage(strings.Join(lines, "\n") + "\nNothing was changed.")
	return WithReason(err, Reason{Code: ReasonUnanswered, Name: questions[0].ID()})
}

// QuestionKind says what a Question is about.
type QuestionKind string

// These are the kinds of questions.
const (
	QuestionReplaceData   QuestionKind = "replace-data"   // A service would start without the data that it has had.
	QuestionSecondWriter  QuestionKind = "second-writer"  // Several tasks would write to the same data.
	QuestionLocalContent  QuestionKind = "local-content"  // Containers would not get the content of a mounted local directory.
	QuestionOtherFolder   QuestionKind = "other-folder"   // A folder would take over the stack of another folder, with its data.
	QuestionUntriedCanary QuestionKind = "untried-canary" // A service would get a version that no task of its canary runs.
	QuestionOverridePort  QuestionKind = "override-port"  // An override file that the user has not named would publish a port.
	QuestionOtherAuthor   QuestionKind = "other-author"   // A deployment would use an input from a user with fewer privileges.
	QuestionUndoWrites    QuestionKind = "undo-writes"    // A rollback would return the stack's data to an earlier moment.
	QuestionLostName      QuestionKind = "lost-name"      // A renamed service would lose a hostname that other services mention.
)

// Choice is a possible answer to a Question, with its description.
type Choice struct {
	Answer Answer
	Text   string
}

// Answer is the user's reply to a Question. It is empty if the user was not asked.
type Answer string

// AnswerYes confirms a question without choices. The other answers belong to QuestionLocalContent.
const (
	AnswerYes   Answer = "yes"
	AnswerCopy  Answer = "copy"  // The content is copied into a new volume.
	AnswerFiles Answer = "files" // All the content is sent as project files.
	AnswerSkip  Answer = "skip"  // The content is left out.
)

// PathAnswersLabel is the service label that stores the answers to QuestionLocalContent, as a JSON object by relative path.
const PathAnswersLabel = "com.shoal.path-answers"

// PathAnswers returns the answers in a service's PathAnswersLabel.
func PathAnswers(labels map[string]string) (answers map[string]Answer) {
	if value := labels[PathAnswersLabel]; value != "" {
		_ = json.Unmarshal([]byte(value), &answers) // After an invalid label, the user is asked again.
	}
	return answers
}

// ImageVolumeLabel marks a volume that stands for a VOLUME instruction of the service's image.
const ImageVolumeLabel = "com.shoal.image-volume"

// AnonymousVolumeLabel marks a volume of one slot that has a name only so that it survives updates. The volume stands
// for an anonymous volume of a Compose file, or for a VOLUME instruction of an image.
const AnonymousVolumeLabel = "com.shoal.anonymous-volume"

// IsAnonymousVolume reports whether the labels of a volume say that the Compose files give it no name.
func IsAnonymousVolume(labels map[string]string) bool {
	return labels[AnonymousVolumeLabel] != "" || labels[ImageVolumeLabel] != ""
}

// LastMount records how a service has mounted a volume. The record outlasts the service.
type LastMount struct {
	// Target is empty if the service has since been deployed without the volume.
	Service, Target string
	// Path is the relative path in the Compose project, if there is one. Answer is its entry in PathAnswersLabel.
	Path   string `json:",omitempty"`
	Answer Answer `json:",omitempty"`
}
