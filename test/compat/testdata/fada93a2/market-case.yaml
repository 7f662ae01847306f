# Recorded from run_rdf6zhwpzswykbv3rf4kovn5t7 of the Spec stored. Test it with: runtime eval SPEC FILE
tenant: soylent
principal: ann
input: 'connect_server {"server": "shop"}'
expect:
  - state == "completed"
  - size(missing_writes) == 0
  - size(extra_writes) == 0
calls:
  - tool: connect_server
    arguments: {"server":"shop"}
    outcome: denied
servers:
  - name: shop
    needs: login
