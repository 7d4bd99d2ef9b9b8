package play

import "github.com/shoal-cluster/shoal/internal/test/simulation/story"

// Area is a group of features or faults, with its actions and its checkers. All functions are optional.
type Area struct {
	Name    string
	Actions []Action
	// Begin adds the first steps of a story that uses this area, such as the creation of a service.
	Begin func(*Draft)

	// The following functions run in every story, whether or not it has actions of this area.

	// Watch runs before any host exists. It adds hooks to the world.
	Watch func(*Run)
	// Started runs when the cluster has formed. It may start work with Run.Go.
	Started func(*Run)
	// Repair runs after the last step, when all faults have ended. It does what the manual tells an operator
	// to do before the cluster can converge.
	Repair func(*Run)
	// Settled returns an error while the cluster has not converged.
	Settled func(*Run) error
	// Check runs at the end of a story in which the cluster has converged.
	Check func(*Run)
}

// Action is something that the operator or the adversary does.
type Action struct {
	Name string
	// Weight is how often the action is drawn, relative to the others of its area. An action with a weight of
	// 0 is only used by Draft.Add and in stories that are written by hand.
	Weight int
	// Draw chooses the arguments. It returns false if the action makes no sense at this point of the story.
	Draw func(*Draft) (story.Args, bool)
	// Do performs the action. It must cope with any state of the cluster, because earlier steps can fail,
	// and can be removed when a story is shrunk.
	Do func(*Run, story.Args)
}
