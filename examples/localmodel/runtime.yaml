model: {base_url: "http://127.0.0.1:8081/v1"}   # llama.cpp needs no credential
