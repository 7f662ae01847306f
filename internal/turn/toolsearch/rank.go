package toolsearch

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

const (
	maxQueryTerms    = 32
	maxQueryTrigrams = 64
	saturation       = 0.4 // BM25's k1
	// A synonym or a part of a word scores this fraction of the word itself.
	synonymWeight   = 0.6
	substringWeight = 0.2
	// A word has several trigrams, which together score about as much as the word.
	trigramWeight = 0.3
	// nameBonus is the relative gain of a tool whose whole name occurs in the query.
	nameBonus = 0.4
	// cutoff drops results that score less than this fraction of the best one.
	cutoff = 0.2
)

// Candidate is a tool that the caller may see.
type Candidate struct {
	*Document
	// Server is the alias of the tool's server, and Public is its public name.
	Server, Public string
}

// Rank returns the positions of the matching candidates, best first. An exact name always
// comes first. Term statistics cover only the candidates, so hidden tools have no influence.
func Rank(query string, candidates []Candidate) []int {
	exact := strings.ToLower(strings.TrimSpace(query))
	words := queryTerms(query)
	if len(words) == 0 {
		words = []string{exact}
	}
	words = distinct(words, maxQueryTerms)
	scores := make([]float64, len(candidates))
	mentioned := map[string]float64{}
	for _, word := range words {
		addScores(scores, word, 1, candidates)
		for _, synonym := range synonyms[word] {
			mentioned[synonym] = max(mentioned[synonym], synonymWeight)
		}
		mentioned[word] = 1
	}
	for _, trigram := range distinct(trigrams(query), maxQueryTrigrams) {
		addScores(scores, trigram, trigramWeight, candidates)
	}
	best := 0.0
	for i, c := range candidates {
		coverage := 0.0
		for _, term := range c.nameTerms {
			coverage += mentioned[term] / float64(len(c.nameTerms))
		}
		scores[i] *= 1 + nameBonus*coverage
		best = max(best, scores[i])
		if c.name == exact || strings.EqualFold(c.Public, exact) {
			scores[i] = math.Inf(1)
		}
	}
	var ranked []int
	for i, score := range scores {
		if score > best*cutoff {
			ranked = append(ranked, i)
		}
	}
	slices.SortStableFunc(ranked, func(a, b int) int { return cmp.Compare(scores[b], scores[a]) })
	return ranked
}

// distinct returns the first limit terms, sorted and without duplicates.
func distinct(words []string, limit int) []string {
	return slices.Compact(slices.Sorted(slices.Values(words[:min(len(words), limit)])))
}

// addScores adds one query term's contribution to each candidate's score.
func addScores(scores []float64, term string, weight float64, candidates []Candidate) {
	matches := make([]float64, len(candidates))
	frequency := 0.0
	server := ""
	inServer := false
	for i, c := range candidates {
		if c.Server != server {
			server = c.Server
			inServer = slices.Contains(terms(c.Server), term)
		}
		matches[i] = c.match(term)
		if inServer {
			matches[i] = max(matches[i], saturate(2))
		}
		frequency += matches[i]
	}
	rarity := math.Log(1 + (float64(len(candidates))-frequency+0.5)/(frequency+0.5))
	for i, match := range matches {
		scores[i] += weight * rarity * match
	}
}

// match rates from 0 to 1 how well the document matches a term.
func (d *Document) match(term string) float64 {
	match := saturate(d.weights[term])
	for _, synonym := range synonyms[term] {
		match = max(match, synonymWeight*saturate(d.weights[synonym]))
	}
	switch {
	case strings.Contains(d.name, term):
		return max(match, substringWeight)
	case match == 0 && strings.Contains(d.description, term):
		return substringWeight / 2
	}
	return match
}

func saturate(weight float64) float64 { return weight / (weight + saturation) }
