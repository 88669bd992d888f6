// One instance of an application, with flags through OpenFeature and permissions through casbin. It has no
// code for faults, and never closes its client. Its requests come from the parent process (instance.ts).
import { OpenFeature } from '@openfeature/server-sdk'
import { newModelFromString } from 'casbin'
import { connect } from 'catenary'
import { CatenaryProvider } from 'catenary/openfeature'
import { mirroredEnforcer } from '../../../docs/examples/casbin-rules.mjs'

const MODEL = `
[request_definition]
r = sub, obj, act
[policy_definition]
p = sub, obj, act
[role_definition]
g = _, _
[policy_effect]
e = some(where (p.eft == allow))
[matchers]
m = g(r.sub, p.sub) && r.obj == p.obj && r.act == p.act`
const BUSY_MS = 250
const timeoutMs = 20_000

process.on('disconnect', () => process.exit())

const { name, login, bytesMax, ageMsMax } = JSON.parse(process.env.INSTANCE_OPTIONS)
const client = await connect({ ...login, name, timeoutMs, connectTimeoutMs: 120_000 })
const provider = new CatenaryProvider(client.view('flags/'), { bytesMax, ageMsMax, timeoutMs })
await OpenFeature.setProviderAndWait(provider)
const flags = OpenFeature.getClient()
const rules = await client.view('rules/').mirror({ bytesMax })
const enforcer = await mirroredEnforcer(rules, newModelFromString(MODEL))
let busyTimer

const handlers = {
  flag: () => flags.getNumberDetails('release', -1, { plan: 'pro' }),
  mayEdit: (users) => Promise.all(users.map((user) => enforcer.enforce(user, 'page', 'edit'))),
  status: () => ({ flags: flags.providerStatus, rules: rules.status.state, reason: rules.status.reason }),
  setBusy(isBusy) {
    // This blocks the event loop like a computation, but leaves the CPU to the other processes.
    const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BUSY_MS)
    clearInterval(busyTimer)
    if (isBusy) busyTimer = setInterval(block, 1)
  },
}

process.on('message', async ({ id, request, argument }) => {
  process.send({ id, result: await handlers[request](argument) })
})
process.send({ id: 'ready' })
