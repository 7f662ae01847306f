package tinymodel

import (
	"encoding/binary"
	"fmt"
)

// The format's constants, from https://github.com/ggml-org/ggml/blob/master/docs/gguf.md.
const (
	ggufVersion = 3
	alignment   = 32

	typeUint32  = 4
	typeInt32   = 5
	typeFloat32 = 6
	typeBool    = 7
	typeString  = 8
	typeArray   = 9

	tensorFloat32 = 0
)

// setting is one metadata entry of a GGUF file.
type setting struct {
	key   string
	value any
}

// tensor is a named matrix. A matrix with one row is stored as a vector.
type tensor struct {
	name string
	rows matrix
}

type matrix [][]float32

func newMatrix(rows, columns int) matrix {
	m := make(matrix, rows)
	for i := range m {
		m[i] = make([]float32, columns)
	}
	return m
}

// encoder accumulates a little-endian GGUF file.
type encoder []byte

func encodeGGUF(settings []setting, tensors []tensor) []byte {
	file := encoder("GGUF")
	file.put(uint32(ggufVersion), int64(len(tensors)), int64(len(settings)))
	for _, s := range settings {
		file.put(s.key)
		file.putTyped(s.value)
	}
	var data encoder
	for _, t := range tensors {
		shape := []int64{int64(len(t.rows[0]))}
		if len(t.rows) > 1 {
			shape = append(shape, int64(len(t.rows)))
		}
		file.put(t.name, uint32(len(shape)), shape, uint32(tensorFloat32), int64(len(data))) //nolint:gosec // 1 or 2
		for _, row := range t.rows {
			data.put(row)
		}
		data.align()
	}
	file.align()
	return append(file, data...)
}

func (e *encoder) put(values ...any) {
	for _, value := range values {
		if text, ok := value.(string); ok {
			e.put(int64(len(text)), []byte(text))
			continue
		}
		extended, err := binary.Append(*e, binary.LittleEndian, value)
		if err != nil {
			panic(err)
		}
		*e = extended
	}
}

// putTyped writes a metadata value after the code of its type.
func (e *encoder) putTyped(value any) {
	switch v := value.(type) {
	case int:
		e.put(uint32(typeUint32), uint32(v)) //nolint:gosec // small constants
	case float64:
		e.put(uint32(typeFloat32), float32(v))
	case bool:
		e.put(uint32(typeBool), v)
	case string:
		e.put(uint32(typeString), v)
	case []int32:
		e.put(uint32(typeArray), uint32(typeInt32), int64(len(v)), v)
	case []float32:
		e.put(uint32(typeArray), uint32(typeFloat32), int64(len(v)), v)
	case []string:
		e.put(uint32(typeArray), uint32(typeString), int64(len(v)))
		for _, text := range v {
			e.put(text)
		}
	default:
		panic(fmt.Sprintf("GGUF has no type for %T", value))
	}
}

func (e *encoder) align() {
	for len(*e)%alignment != 0 {
		*e = append(*e, 0)
	}
}
