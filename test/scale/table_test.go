package scale

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// table is the outcome in Markdown.
func (o outcome) table() string {
	p, l := o.plan, o.load
	var rows strings.Builder
	row := func(measure, format string, values ...any) {
		fmt.Fprintf(&rows, "| %s | %s |\n", measure, fmt.Sprintf(format, values...))
	}
	row("measure", "found")
	row("---", "---")
	mean := 0
	for _, n := range o.held {
		mean += n
	}
	row("keys a node has: least, mean, most", "%d, %d, %d", slices.Min(o.held), mean/p.nodes, slices.Max(o.held))
	row("the most after both losses", "%d", slices.Max(o.after))
	level := func(name string, all series) {
		steady := all.between(p.settled(), p.changeAt)
		row(name+" a second: mean, peak, peak over mean", "%.0f, %d, %.2f", steady.mean(), steady.peak(), float64(steady.peak())/steady.mean())
	}
	row("first tokens a second while all begin, within "+p.rampUp.String(), "%.0f", l.cluster[firstTokens].between(0, p.rampUp).mean())
	level("refreshes in the cluster", l.cluster[refreshes])
	level("refreshes at the largest authorization server", l.largest)
	row("refreshes a second of one node: p50, p99, most", "%d, %d, %d", l.seconds.quantile(0.5), l.seconds.quantile(0.99), l.seconds.quantile(1))
	level("`tools/list` in the cluster", l.cluster[listings])
	all := l.cluster[listings].sum()
	row("of them the list was as before", "%.1f%%", 100*float64(l.unchanged)/float64(all))
	row("bytes a second of that, with 20 KB a list", "%.0f MB", l.cluster[listings].between(p.settled(), p.changeAt).mean()*0.02)
	before, change := l.shared.between(p.settled(), p.changeAt), l.shared.between(p.changeAt, p.changeAt+time.Minute)
	row(fmt.Sprintf("a change that %d keys of one server hear of: `tools/list` a second before, peak", p.shared), "%.0f, %d", before.mean(), change.peak())
	for i, loss := range []struct {
		name        string
		from, until time.Duration
	}{{"one node", p.lostNode, p.lostZone}, {"a zone, a tenth of the nodes", p.lostZone, p.length}} {
		row("**"+loss.name+" is lost**: keys that move", "%d", o.moved[i])
		opened := l.moved[connects].between(loss.from, loss.until)
		row("connections opened a second: peak, the most by one node", "%d, %d", opened.peak(), l.burst[i])
		row("half of the keys are connected again after, nine tenths", "%d s, %d s", opened.until(0.5), opened.until(0.9))
		row("refreshes and `tools/list` a second of moved keys: peaks", "%d, %d",
			l.moved[refreshes].between(loss.from, loss.until).peak(), l.moved[listings].between(loss.from, loss.until).peak())
		row("refreshes and `tools/list` a second in the cluster: peaks", "%d, %d",
			l.cluster[refreshes].between(loss.from, loss.until).peak(), l.cluster[listings].between(loss.from, loss.until).peak())
	}
	row("a Run waits for a key whose node was lost: p50, p99, most", "%d ms, %d ms, %d ms", l.outage.quantile(0.5), l.outage.quantile(0.99), l.outage.quantile(1))
	row("of the keys of nodes that stay, moved", "%d of %d", o.strays, o.sampled)
	return rows.String()
}
