package interop_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
)

// BenchmarkProgram_UnusedSkillFiles reports the cost of a Run whose program is 1+1 with 500 skill files, divided by its cost with
// 50. The two alternate, so they see the same load. Each Version's first Run copies the files, and is reported separately.
func BenchmarkProgram_UnusedSkillFiles(b *testing.B) {
	box := bubblewrap.New(bubblewrap.Options{})
	if err := box.Usable(b.Context()); err != nil {
		b.Skip(err)
	}
	runtime := harness.Start(b, psych.Options{Model: psych.UseModel(harness.ScriptFollower{}), Sandbox: box})
	type cost struct{ cpu, elapsed time.Duration }
	measure := func(version spec.Version, total *cost) {
		cpu, start := cpuWithChildren(b), time.Now()
		run, err := runtime.Start(b.Context(), harness.Acme, version, harness.Script([]string{`run_code {"code":"1+1"}`}))
		must(b, err)
		if result, err := run.Wait(b.Context()); err != nil || !strings.Contains(result.Text, `"value":2`) {
			b.Fatalf("got %q, %v", result.Text, err)
		}
		total.cpu, total.elapsed = total.cpu+cpuWithChildren(b)-cpu, total.elapsed+time.Since(start)
	}
	few, many := agentWithSkillFiles(b, 50), agentWithSkillFiles(b, 500)
	var warmUp, firstFew, firstMany, laterFew, laterMany cost
	measure(agentWithSkillFiles(b, 10), &warmUp)
	measure(few, &firstFew)
	measure(many, &firstMany)
	for b.Loop() {
		measure(few, &laterFew)
		measure(many, &laterMany)
	}
	b.ReportMetric(laterFew.cpu.Seconds()*1000/float64(b.N), "cpu-ms-with-50")
	b.ReportMetric(laterMany.cpu.Seconds()/laterFew.cpu.Seconds(), "cpu-ratio")
	b.ReportMetric(laterMany.elapsed.Seconds()/laterFew.elapsed.Seconds(), "time-ratio")
	b.ReportMetric(firstMany.cpu.Seconds()/firstFew.cpu.Seconds(), "first-cpu-ratio")
}

// agentWithSkillFiles returns a Spec with five skills, among which files of 4 KB are divided.
func agentWithSkillFiles(tb testing.TB, count int) spec.Version {
	return harness.Agent(tb, func(s *spec.Spec) {
		s.CodeExecution = &spec.CodeExecution{}
		for skill := range 5 {
			files := map[string]spec.SkillFile{"SKILL.md": {Text: fmt.Sprintf("---\nname: skill-%d\ndescription: A skill.\n---\nSteps", skill)}}
			for file := range count/5 - 1 {
				files[fmt.Sprintf("docs/%d.md", file)] = spec.SkillFile{Text: strings.Repeat(fmt.Sprintf("%d %03d ab\n", skill, file), 450)}
			}
			s.Skills = append(s.Skills, spec.Skill{Files: files})
		}
	})
}

// cpuWithChildren returns the CPU time of this process and of the children that it has waited for. That can omit a program's
// interpreter, which is killed with its namespace; the elapsed time includes it.
func cpuWithChildren(tb testing.TB) (total time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var usage syscall.Rusage
		must(tb, syscall.Getrusage(who, &usage))
		total += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	return total
}
