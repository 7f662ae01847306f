package httpapi

import (
	"cmp"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/membudget"
)

const (
	// maxPageBytes limits the estimated JSON size of one page of a paginated list. A page that reaches it ends early,
	// with fewer items than the requested limit.
	maxPageBytes = 1 << 20
	// A page is read from the store in batches, so that it cannot exceed maxPageBytes by much. The first has firstBatch
	// items. While the items are small, the size doubles up to maxBatch.
	firstBatch, maxBatch = 4, 32
	// defaultPageItems is the number of items in a page if the request has no "limit". maxPageItems is the largest
	// limit that it may have.
	defaultPageItems, maxPageItems = 100, 1000
)

// isList reports whether the route with this mux pattern may respond with a list, whose size can be large. That is
// every GET route whose path does not end in a parameter, such as /v1/runs but not /v1/runs/{run}. The routes for one
// memory or one conversation count too, because they list files or Runs. So do those for one Version of a Spec, which
// load the list of its publications.
func isList(pattern string) bool {
	namesOne := strings.HasSuffix(pattern, "}")
	containsList := strings.Contains(pattern, "/memory/") || strings.Contains(pattern, "/conversations/")
	loadsList := strings.Contains(pattern, "/versions/")
	return strings.HasPrefix(pattern, "GET ") && (!namesOne || containsList || loadsList)
}

// withinBudget wraps a route that may respond with a list, so that the response is charged to the memory budget. It
// returns other routes unchanged.
//
// A list's size is known only after the list has been loaded, so it uses memory before it can be charged. To limit that
// memory, a tenant may load only four lists concurrently on each route. Further requests wait.
func (a *API) withinBudget(pattern string, do operation) operation {
	if !isList(pattern) {
		return do
	}
	turns := fair.New(fair.Limits{Total: 256, PerTenant: 4})
	return func(_ *API, r request) (response, error) {
		ctx := r.Context()
		// Listing tools waits for MCP servers. It is exempt from the limit, because a slow server would occupy a slot
		// and hold up the tenant's other requests.
		if !strings.HasSuffix(pattern, "/tools") {
			release, err := turns.Acquire(fair.WithTenant(ctx, r.caller.Scope.Tenant), 1)
			if err != nil {
				return response{}, failure.New(failure.KindBusy, "the tenant's earlier lists are still being read; retry later", err)
			}
			defer release()
		}
		result, err := do(a, r)
		if err != nil || result.stream != nil {
			return result, err
		}
		size := jsonSize(reflect.ValueOf(result.body))
		members, streams := result.body.(map[string]any)
		if !streams {
			size *= membudget.Copies // it is encoded whole
		}
		if err := membudget.Charge(ctx, size); err != nil {
			return response{}, failure.New(failure.KindBusy, "the process has no memory for this list now; retry later", err)
		}
		if streams && size > maxBuffered {
			result.stream = func(w http.ResponseWriter) {
				a.streamJSON(w, r, http.StatusOK, func(out *jsonStream) error { return out.object(members) })
			}
		}
		return result, nil
	}
}

// object writes members, which must not be empty, as a JSON object. If a member is a slice, it encodes one element at a
// time, so that the whole array is never in memory as JSON.
func (s *jsonStream) object(members map[string]any) error {
	separator := "{"
	for _, name := range slices.Sorted(maps.Keys(members)) {
		s.text(separator + `"` + name + `":`)
		if err := s.elements(members[name]); err != nil {
			return err
		}
		separator = ","
	}
	s.text("}")
	return nil
}

func (s *jsonStream) elements(value any) error {
	list := reflect.ValueOf(value)
	if list.Kind() != reflect.Slice || list.Len() == 0 || list.Type().Elem().Kind() == reflect.Uint8 {
		return s.value(value)
	}
	separator := "["
	for i := range list.Len() {
		s.text(separator)
		if err := s.value(list.Index(i).Addr().Interface()); err != nil {
			return err
		}
		separator = ","
	}
	s.text("]")
	return nil
}

// jsonSize estimates the length of a value's JSON without encoding it. For example, "<" counts six bytes, for \u003c.
func jsonSize(value reflect.Value) (size int64) {
	const perValue = 16
	switch value.Kind() {
	case reflect.String:
		size = textSize(value.String())
	case reflect.Pointer, reflect.Interface:
		return jsonSize(value.Elem())
	case reflect.Slice:
		if value.Type().Elem().Kind() == reflect.Uint8 {
			return perValue + textSize(value.Bytes()) // raw JSON
		}
		for i := range value.Len() {
			size += jsonSize(value.Index(i))
		}
	case reflect.Map:
		for key, element := range value.Seq2() {
			size += jsonSize(key) + jsonSize(element)
		}
	case reflect.Struct:
		for field, element := range value.Fields() {
			if field.IsExported() || field.Anonymous {
				size += jsonSize(element)
			}
		}
	default:
	}
	return perValue + size
}

func textSize[T string | []byte](text T) int64 {
	size := int64(len(text))
	for i := range len(text) {
		switch c := text[i]; {
		case c < ' ' || c == '<' || c == '>' || c == '&':
			size += 5
		case c == '"' || c == '\\':
			size++
		}
	}
	return size
}

// listOf returns a response with the body {name: items}. If there are no items, the array is [] rather than null.
func listOf[T any](name string, items []T) response {
	return response{body: map[string]any{name: append([]T{}, items...)}}
}

// page parses the query parameters "after" and "limit", which select one page of a list.
func (r request) page() (admin.Page, error) {
	limit, err := r.number("limit")
	return admin.Page{After: r.URL.Query().Get("after"), Limit: int(limit)}, err
}

// adminPage responds with the page of items that the query parameters "after" and "limit" select, as an array named
// field. list reads the items; see [readPage].
func adminPage[T any](r request, field string, list func(admin.Page) ([]T, string, error)) (response, error) {
	page, err := r.page()
	if err != nil {
		return response{}, err
	}
	if page.Limit > maxPageItems {
		return response{}, invalid("limit must be from 1 to %d", maxPageItems)
	}
	return readPage(field, cmp.Or(page.Limit, defaultPageItems), maxPageBytes, page.After, list)
}

// readPage returns a response with one page of a list, in the JSON member that the argument field names. The page
// starts after the cursor next. The function list returns one batch of items and the cursor that follows them. readPage
// calls it until the page has limit items or about maxBytes. If more items remain, the response has their cursor in
// "next".
func readPage[T any](field string, limit int, maxBytes int64, next string, list func(admin.Page) ([]T, string, error)) (response, error) {
	items := []T{}
	for size, batch := int64(0), firstBatch; ; {
		found, after, err := list(admin.Page{After: next, Limit: min(batch, limit-len(items))})
		if err != nil {
			return response{}, err
		}
		added := jsonSize(reflect.ValueOf(found))
		items = append(items, found...)
		next = after
		size += added
		if next == "" {
			return response{body: map[string]any{field: items}}, nil
		}
		if len(items) >= limit || size >= maxBytes {
			return response{body: map[string]any{field: items, "next": next}}, nil
		}
		batch = min(2*batch, maxBatch)
		if added > maxPageBytes/4 {
			batch = firstBatch
		}
	}
}
