package git

import "errors"

// adviceError is a failure whose remedy depends on what the repository is for. A stack has flags for its ref and its
// credentials, while a build has only a URL and build secrets.
type adviceError struct {
	cause    string
	forStack string
	forBuild string
}

func (e *adviceError) Error() string { return e.cause + ": " + e.forStack }

// withAdviceForBuild replaces the advice in an error with that for a build.
func withAdviceForBuild(err error) error {
	if e, ok := errors.AsType[*adviceError](err); ok {
		return errors.New(e.cause + ": " + e.forBuild)
	}
	return err
}

const useBuildSecret = "put a token into the build secret GIT_AUTH_TOKEN"

var (
	errCredentialsInURL = &adviceError{
		cause:    "must not contain a user or password that grants access, because it is shown to other users",
		forStack: "put the credentials into a secret, and pass the secret's name with --git-secret",
		forBuild: useBuildSecret,
	}
	errTokenAsUser = &adviceError{
		cause:    "the URL " + errCredentialsInURL.cause,
		forStack: errCredentialsInURL.forStack,
		forBuild: useBuildSecret,
	}
	errNeedsCredentials = &adviceError{
		cause:    "the git server asks for credentials",
		forStack: "put a token into a secret, and pass the secret's name with --git-secret",
		forBuild: useBuildSecret,
	}
	errNeedsKey = &adviceError{
		cause:    "SSH needs a private key",
		forStack: "put the key into a secret, and pass the secret's name with --git-secret",
		forBuild: "use an HTTPS URL, with a token in the build secret GIT_AUTH_TOKEN",
	}
	errQueryInURL = &adviceError{
		cause:    "must not contain ? or #",
		forStack: "specify a branch with --ref, and a folder with --path",
		forBuild: "specify a branch and a folder with #REF:FOLDER after the URL",
	}
)

// refError returns an error whose advice ends with the way to specify a ref.
func refError(cause, advice string) error {
	return &adviceError{cause: cause, forStack: advice + " with --ref", forBuild: advice + " with #REF after the URL"}
}
