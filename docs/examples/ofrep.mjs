// Serves the flags under flags/ by OpenFeature's Remote Evaluation Protocol (OFREP), for services in other
// languages. No answer is stale. Its login needs only the grant read+cache:flags/. It does not authenticate
// its own callers, so it listens on loopback: run it beside the service.
//
//   CATENARY_URL=catenarys://flags:PASSWORD@10.0.0.1,10.0.0.2,10.0.0.3 PORT=8016 node ofrep.mjs
//   curl localhost:8016/ofrep/v1/evaluate/flags/new-checkout -d '{"context":{"plan":"pro"}}'
//   curl localhost:8016/ofrep/v1/evaluate/flags -d '{"context":{"plan":"pro"}}'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { FlagdCore } from '@openfeature/flagd-core'
import { connect } from 'catenary'

const ROUTE = /^\/ofrep\/v1\/evaluate\/flags(?:\/([^?]+))?(?:\?|$)/

const client = await connect(undefined, { timeoutMs: 2000 })
const flags = await client.view('flags/').mirror()
/** The parsed form of each value of the mirror. */
const parsedFlags = new WeakMap()

function parse(key, definition) {
  if (!parsedFlags.has(definition)) {
    const core = new FlagdCore()
    core.setConfigurations(JSON.stringify({ flags: { [key]: definition } }))
    parsedFlags.set(definition, core.getFlag(key))
  }
  return parsedFlags.get(definition)
}

/**
 * Evaluates one flag of the mirror's copy. An answer without a value tells the caller to use its default.
 * Older OFREP providers take that for an error, and so use the default too.
 */
function evaluate(key, context) {
  let flag
  try {
    const definition = flags.peek(key)
    if (definition === null) return { key, errorCode: 'FLAG_NOT_FOUND' }
    flag = parse(key, definition)
  } catch (error) {
    return { key, errorCode: 'PARSE_ERROR', errorDetails: (error.cause ?? error).message }
  }
  if (flag.state === 'DISABLED') return { key, reason: 'DISABLED', metadata: flag.metadata }
  const { value, reason, variant, errorCode, errorMessage } = flag.evaluate(context)
  if (errorCode !== undefined) return { key, errorCode, errorDetails: errorMessage }
  return { key, value, reason, variant, metadata: flag.metadata }
}

async function answer(request) {
  const route = request.method === 'POST' ? ROUTE.exec(request.url) : null
  if (route === null) return [404, { errorDetails: 'use POST /ofrep/v1/evaluate/flags[/KEY]' }]
  const key = route[1] && decodeURIComponent(route[1])
  const body = await json(request).catch(() => null)
  const context = body && (body.context ?? {})
  if (typeof context !== 'object' || context === null)
    return [400, { key, errorCode: 'INVALID_CONTEXT', errorDetails: 'send {"context":{...}}' }]

  await flags.sync() // until the next `await`, the copy is current
  if (key === undefined) return [200, { flags: flags.keys().map((each) => evaluate(each, context)) }]
  const result = evaluate(key, context)
  if (result.errorCode === undefined) return [200, result]
  return [result.errorCode === 'FLAG_NOT_FOUND' ? 404 : 400, result]
}

const server = createServer(async (request, response) => {
  const [status, body] = await answer(request).catch((error) => [500, { errorDetails: error.message }])
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
})
server.listen(Number(process.env.PORT ?? 8016), '127.0.0.1', () => {
  console.log(`listening on port ${server.address().port}`)
})

process.once('SIGTERM', () => server.close(() => client.close()))
