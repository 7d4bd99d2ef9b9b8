package policy

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/vm"
)

const (
	maxExpr  = 4096 // the maximum length of a policy condition in bytes
	maxNodes = 1000 // the maximum number of nodes in a condition's syntax tree
	maxSteps = 100_000
	// These are the names of helper functions whose calls are inserted into policy conditions. The names
	// contain spaces, so policy authors cannot write them.
	stepName = "next step" // This function counts loop iterations.
	textName = "as text"   // This function converts a value such as mount.TypeBind to a plain string.
)

var errSteps = fmt.Errorf("evaluating the condition takes more than %d steps", maxSteps)

// values returns the variables and functions that the condition expression of an admission policy can refer
// to. stack is the stack name to evaluate the condition with. A service in a preview environment has more
// than one such name.
func values(s Subject, stack string) map[string]any {
	spec := swarm.ServiceSpec{}
	if s.Spec != nil {
		spec = *s.Spec
	}
	steps := 0
	out := map[string]any{
		"spec": spec, "stack": stack, "preview": s.Stack.IsPreview(), "image": ImageName(s.Image),
		stepName: func() (bool, error) {
			if steps++; steps > maxSteps {
				return false, errSteps
			}
			return true, nil
		},
		textName: func(v any) string {
			if v == nil {
				return ""
			}
			return fmt.Sprint(v)
		},
	}
	addLists(out, reflect.TypeFor[swarm.ServiceSpec]())
	return out
}

// addLists adds a helper function for each slice and map type in t. The function returns its argument, or an
// empty slice or map if the argument is nil. This is needed because in a condition, nil has no length and
// loops over it fail.
func addLists(out map[string]any, t reflect.Type) {
	switch t.Kind() {
	case reflect.Struct:
		for i := range t.NumField() {
			addLists(out, t.Field(i).Type)
		}
	case reflect.Pointer:
		addLists(out, t.Elem())
	case reflect.Slice, reflect.Map:
		if out[listName(t)] != nil {
			return
		}
		f := reflect.FuncOf([]reflect.Type{reflect.TypeFor[any]()}, []reflect.Type{t}, false)
		out[listName(t)] = reflect.MakeFunc(f, func(args []reflect.Value) []reflect.Value {
			if args[0].IsNil() {
				return []reflect.Value{reflect.Zero(t)}
			}
			return []reflect.Value{args[0].Elem()}
		}).Interface()
		addLists(out, t.Elem())
	}
}

func listName(t reflect.Type) string { return "as " + t.String() }

// compile compiles a policy condition. An error includes the position in the condition's text.
func compile(text string) (*vm.Program, error) {
	if strings.TrimSpace(text) == "" || len(text) > maxExpr {
		return nil, fmt.Errorf("the condition must be 1 to %d bytes long", maxExpr)
	}
	env := values(Subject{}, "")
	p, err := expr.Compile(text, expr.Env(env), expr.AsBool(), expr.MaxNodes(maxNodes), expr.Patch(lenient{env}), expr.Patch(counted{}))
	var at *file.Error
	if errors.As(err, &at) {
		return nil, fmt.Errorf("line %d, column %d: %s", at.Line, at.Column+1, plain(at.Message))
	}
	if err != nil {
		return nil, errors.New(plain(err.Error()))
	}
	return p, nil
}

// meets evaluates a policy condition for a service. A preview environment must meet the condition both under
// its own name and under the name of the stack that it previews.
func meets(text string, s Subject) (bool, error) {
	p, err := compile(text)
	if err != nil {
		return false, err
	}
	for _, stack := range s.Stack.Names() {
		if ok, err := evaluate(p, values(s, stack)); !ok {
			return false, err
		}
	}
	return true, nil
}

func evaluate(p *vm.Program, env map[string]any) (bool, error) {
	out, err := expr.Run(p, env)
	if err != nil {
		var at *file.Error
		if errors.As(err, &at) {
			err = errors.New(plain(at.Message))
		}
		if strings.HasPrefix(err.Error(), "interface conversion: ") {
			err = errors.New("the condition uses a field that the service does not set")
		}
		return false, err
	}
	ok, _ := out.(bool)
	return ok, nil
}

// lenient rewrites a policy condition so that accessing a field of an unset struct gives nil. Otherwise
// spec.TaskTemplate.Resources.Limits would be an error for services without Resources. It also treats unset
// lists as empty, and converts Docker's named string types to plain strings, because they could not be
// compared with a string otherwise.
type lenient struct{ env map[string]any }

// Visit implements ast.Visitor.
func (l lenient) Visit(node *ast.Node) {
	m, ok := (*node).(*ast.MemberNode)
	if !ok || m.Optional || m.Method {
		return
	}
	m.Optional = true
	var field ast.Node = &ast.ChainNode{Node: m}
	as := ""
	switch t := m.Type(); {
	case t == nil:
	case t.Kind() == reflect.String && t != reflect.TypeFor[string]():
		as = textName
	case l.env[listName(t)] != nil:
		as = listName(t)
	}
	if as != "" {
		field = &ast.CallNode{Callee: &ast.IdentifierNode{Value: as}, Arguments: []ast.Node{field}}
	}
	ast.Patch(node, field)
}

// counted rewrites a policy condition so that each loop iteration counts against a limit, because nested
// loops over a large spec could keep the leader busy.
type counted struct{}

// Visit implements ast.Visitor.
func (counted) Visit(node *ast.Node) {
	p, ok := (*node).(*ast.PredicateNode)
	if !ok {
		return
	}
	if c, ok := p.Node.(*ast.ConditionalNode); ok {
		if call, ok := c.Cond.(*ast.CallNode); ok {
			if f, ok := call.Callee.(*ast.IdentifierNode); ok && f.Value == stepName {
				return
			}
		}
	}
	p.Node = &ast.ConditionalNode{Cond: &ast.CallNode{Callee: &ast.IdentifierNode{Value: stepName}}, Exp1: p.Node, Exp2: &ast.NilNode{}}
}
