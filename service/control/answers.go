package control

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
)

type answeredKey struct{}

// WithAnswered returns the context for a request whose client can ask its user, or for a step of a deployment.
func WithAnswered(ctx context.Context, answered api.Answered) context.Context {
	return context.WithValue(ctx, answeredKey{}, answered)
}

// AnsweredOf returns the questions that the user has answered for a request. canAsk is false for Docker's clients.
func AnsweredOf(ctx context.Context) (answered api.Answered, canAsk bool) {
	answered, canAsk = ctx.Value(answeredKey{}).(api.Answered)
	return answered, canAsk
}
