package faults_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

// messagesOf reads off an actor's source what it takes: the cases of the switches in its
// Receive methods, and what it asserts there of what it tells itself. So a message that
// is new is among them, and needs a scene in which it comes.
func messagesOf(t *testing.T, pkg, receiver string) []string {
	t.Helper()
	files, err := filepath.Glob(testenv.Path("actors", pkg, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	taken := map[string]bool{}
	note := func(of ast.Expr) {
		if name := typeName(of); name != "" && name != "Done" {
			taken[name] = true
		}
	}
	for _, file := range files {
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, declared := range parsed.Decls {
			method, ok := declared.(*ast.FuncDecl)
			if !ok || method.Recv == nil || typeName(method.Recv.List[0].Type) != receiver || !strings.HasPrefix(strings.ToLower(method.Name.Name), "receive") {
				continue
			}
			ast.Inspect(method, func(node ast.Node) bool {
				switch found := node.(type) {
				case *ast.CaseClause:
					for _, of := range found.List {
						note(of)
					}
				case *ast.TypeAssertExpr:
					note(found.Type)
				}
				return true
			})
		}
	}
	for _, end := range []string{"Restarting", "Stopping"} {
		delete(taken, end) // which a plan never hits
	}
	return slices.Sorted(maps.Keys(taken))
}

// typeName is the last name of a type's; "" for what is none.
func typeName(of ast.Expr) string {
	switch found := of.(type) {
	case *ast.StarExpr:
		return typeName(found.X)
	case *ast.SelectorExpr:
		return found.Sel.Name
	case *ast.Ident:
		return found.Name
	default:
		return ""
	}
}

// kinds are the actors, by the package and the type that they are.
var kinds = map[string][2]string{
	"pool": {"pool", "pool"}, "connection": {"connection", "connection"}, "catalog": {"catalog", "catalog"},
	"tokenrefresh": {"tokenrefresh", "tokenrefresh"}, "runs": {"run", "runs"}, "run": {"run", "run"},
}

// provedElsewhere is what no story of some seconds brings about, and the tests that do.
var provedElsewhere = map[string]string{
	// A connection that does not even answer is waited for longer than a minute.
	"run catalogueOverdue": "TestAnAnswerThatIsLostEndsTheWait",
	"run callOverdue":      "TestAnAnswerThatIsLostEndsTheWait",
	// Only a node of a cluster loses a connection to another.
	"pool Retire":    "TestAPanicOnAnyMessageCostsNoAnswerAndIsOvercome",
	"pool retireDue": "TestAConnectionRetiresOnceItIsUnused",
}

// Every kind of actor panics on every kind of message that it takes, once before it has
// an effect and once after, each time in a runtime of its own, with a real server under
// a real authorization server. Whoever asked is answered, each call has one outcome and
// was carried out once, no token is on another's call, the runtime goes on, and nothing
// is left of it.
func TestAPanicOnEveryMessageOfEveryActorCostsNoOutcome(t *testing.T) {
	testenv.Program(t, "bwrap")
	wanted := map[faults.Happened]bool{}
	for kind, source := range kinds {
		for _, name := range messagesOf(t, source[0], source[1]) {
			if _, proved := provedElsewhere[kind+" "+name]; !proved {
				wanted[faults.Happened{Where: kind, On: name}] = true
			}
		}
	}
	if len(wanted) < 60 {
		t.Fatalf("%d messages were found: %v", len(wanted), wanted)
	}
	found := rehearsed(t)
	for message := range wanted {
		// A busy machine can overtake the timer that a scene relies on.
		for _, one := range scenes {
			if len(found[message]) > 0 {
				break
			}
			rehearse(t, found, one)
		}
		if len(found[message]) == 0 {
			t.Errorf("no scene has a %s take a %s", message.Where, message.On)
		}
	}
	var stories []story
	for message, in := range found {
		for _, what := range []faults.What{faults.PanicBefore, faults.PanicAfter} {
			fault := faults.Fault{What: what, Where: message.Where, On: message.On, When: faults.Nth(1)}
			stories = append(stories, storyOf(fault, in))
		}
	}
	tell(t, stories)
	harness.Eventually(t, "every goroutine has ended", func() bool { return goleak.Find() == nil })
}

// What actors send each other comes late, or twice; and what goes to a connection and
// back, which may be on another node one day, is lost. Whoever asked is answered, or
// waits for no longer than it wanted to, and the rest is as above.
func TestAMessageThatIsLateDoubledOrLostCostsNoOutcome(t *testing.T) {
	testenv.Program(t, "bwrap")
	var stories []story
	for message, in := range rehearsed(t) {
		if messages.File_messages_proto.Messages().ByName(protoreflect.Name(message.On)) == nil {
			continue
		}
		broken := []faults.Fault{
			{What: faults.Delay, Where: message.Where, On: message.On, When: faults.Nth(1), For: 100 * time.Millisecond},
			{What: faults.Duplicate, Where: message.Where, On: message.On, When: faults.OneIn(1)},
		}
		if slices.Contains(crossing[message.Where], message.On) {
			broken = append(broken, faults.Fault{What: faults.Drop, Where: message.Where, On: message.On, When: faults.Nth(1)})
		}
		for _, fault := range broken {
			stories = append(stories, storyOf(fault, in))
		}
	}
	tell(t, stories)
	harness.Eventually(t, "every goroutine has ended", func() bool { return goleak.Find() == nil })
}

// crossing is the messages between a Run and a connection, by who takes them.
var crossing = map[string][]string{
	"pool":       {"GetCatalogue", "CallTool", "CancelCall", "ReleaseSession", "ListConnections", "Disconnect"},
	"connection": {"GetCatalogue", "CallTool", "CancelCall", "ReleaseSession"},
	"run":        {"Catalogue", "CallDone"},
}

// rehearsal is what one found, for all tests.
var rehearsal map[faults.Happened][]scene

func rehearsed(t *testing.T) map[faults.Happened][]scene {
	t.Helper()
	if rehearsal == nil {
		rehearsal = map[faults.Happened][]scene{}
		// With more at a time, messages come by accident and cannot be reproduced.
		for some := range slices.Chunk(scenes, 6) {
			rehearse(t, rehearsal, some...)
		}
	}
	return rehearsal
}

// playing is locked by a scene that needs the CPU to itself, and read-locked by the others.
var playing sync.RWMutex

// storyOf plays the scenes in which a message came until the fault hits it. The later
// attempts run alone, because a busy machine can overtake the timer that a scene relies on.
func storyOf(fault faults.Fault, in []scene) story {
	return story{fault.String(), func(t testing.TB) {
		hit := func(lock sync.Locker) bool {
			lock.Lock()
			defer lock.Unlock()
			return slices.ContainsFunc(slices.Repeat(in, 3), func(one scene) bool { return playScene(t, one, fault).hit(fault) })
		}
		if !hit(playing.RLocker()) && !hit(&playing) {
			t.Errorf("the message came in none of %d scenes", len(in))
		}
	}}
}

// rehearse plays scenes unbroken, and adds them to found under each message that comes.
func rehearse(t *testing.T, found map[faults.Happened][]scene, scenes ...scene) {
	t.Helper()
	seen := make([][]faults.Happened, len(scenes))
	var stories []story
	for i, one := range scenes {
		stories = append(stories, story{one.name, func(t testing.TB) { seen[i] = playScene(t, one).plan.Happened() }})
	}
	tell(t, stories)
	for i, all := range seen {
		for _, one := range all {
			if _, isActor := kinds[one.Where]; !isActor {
				continue
			}
			one.N = 0
			found[one] = append(found[one], scenes[i])
		}
	}
}
