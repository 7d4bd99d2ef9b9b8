package task

import "github.com/shoal-cluster/shoal/cluster/api"

// NoImageError is the error of a task whose image the node cannot get.
type NoImageError struct {
	Image string
	Why   string
	kind  error
}

// NoImage returns a NoImageError with its reason. kind is an error of the package errdefs, or several that are joined.
func NoImage(image, why string, kind error) error {
	return api.WithCode(&NoImageError{Image: image, Why: why, kind: kind}, api.ReasonNoImage)
}

// Error begins with Docker's text.
func (e *NoImageError) Error() string { return "No such image: " + e.Image + " (" + e.Why + ")" }

func (e *NoImageError) Unwrap() error { return e.kind }
