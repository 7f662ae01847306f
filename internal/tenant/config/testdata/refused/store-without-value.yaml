store:
specs: specs
