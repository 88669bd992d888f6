/** Tests the provider through OpenFeature's own SDK, against a real server with two chains. */
import { MultiProvider, OpenFeature, ProviderEvents } from '@openfeature/server-sdk'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { CatenaryProvider, type CatenaryProviderOptions, flagCodec } from '../../client/openfeature.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'
import { startTcpProxy, type TcpProxy } from '../support/tcp-proxy.ts'

let solo: SoloServer
/** All clients reach the server through this proxy. */
let proxy: TcpProxy
let writer: Client

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  proxy = await startTcpProxy(solo.server.address?.port ?? 0)
  solo.advertisePort(proxy.port)
  writer = await connect(`catenary://127.0.0.1:${proxy.port}`)
})

afterAll(async () => {
  await OpenFeature.clearProviders()
  await writer?.close()
  await proxy?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** The value that the SDK returns if it cannot evaluate a flag. */
const FALLBACK = -1

/** Returns a flag in the format of flagd, whose only variant `a` has this value. */
const constantFlag = (value: unknown) => ({ state: 'ENABLED', variants: { a: value }, defaultVariant: 'a' })

/**
 * Prepares a provider on a client of its own. The prefix is also its domain in the SDK. A test writes flags
 * through `view`, which belongs to another client, and evaluates them through `flags`.
 */
async function prepare(prefix: string, options?: CatenaryProviderOptions) {
  const client = await connect(`catenary://127.0.0.1:${proxy.port}`, { timeoutMs: 3000 })
  onTestFinished(() => {
    proxy.cut = false
    return client.close()
  })
  const logged: string[] = []
  const logger = { error: (line: string) => logged.push(line) }
  const provider = new CatenaryProvider(client.view(prefix), { logger, ...options })
  const flags = OpenFeature.getClient(prefix)
  /** The names of the changed flags, as one list for each event. */
  const changed: unknown[] = []
  flags.addHandler(ProviderEvents.ConfigurationChanged, (event) => changed.push(event?.flagsChanged))
  const start = () => OpenFeature.setProviderAndWait(prefix, provider)
  const untilStatus = (status: string) => expect.poll(() => flags.providerStatus).toBe(status)
  return { client, provider, flags, changed, logged, start, untilStatus, view: writer.view(prefix) }
}

test('the very next evaluation sees a change, and an event names the flag', async () => {
  const { flags, changed, start, view } = await prepare('fresh/')
  await start()
  for (let n = 0; n < 50; n++) {
    await view.put('f', constantFlag(n))
    expect(await flags.getNumberDetails('f', FALLBACK)).toMatchObject({
      value: n,
      variant: 'a',
      reason: 'STATIC',
    })
  }
  await view.delete('f')
  expect(await flags.getNumberDetails('f', FALLBACK)).toMatchObject({
    value: FALLBACK,
    errorCode: 'FLAG_NOT_FOUND',
  })
  // There is one event for each of the 50 puts, and one for the delete.
  await expect.poll(() => changed).toEqual(Array(50 + 1).fill(['f']))
})

test('targeting, fractional rollouts, metadata and disabled flags work as in flagd', async () => {
  const { flags, start, view } = await prepare('flagd/')
  const flag = { ...constantFlag(''), variants: { a: 'A', b: 'B' }, metadata: { team: 'shop' } }
  // `plan` gives the variant b to users of the plan "pro". `split` gives each variant to half of the users.
  await view.put('plan', { ...flag, targeting: { if: [{ '==': [{ var: 'plan' }, 'pro'] }, 'b'] } })
  await view.put('split', { ...flag, targeting: { fractional: [['a'], ['b']] } })
  await view.put('off', { ...constantFlag(true), state: 'DISABLED' })
  await start()
  expect(await flags.getStringDetails('plan', '', { plan: 'pro' })).toMatchObject({
    value: 'B',
    reason: 'TARGETING_MATCH',
    flagMetadata: { team: 'shop' },
  })
  expect(await flags.getStringDetails('plan', '')).toMatchObject({ value: 'A', reason: 'DEFAULT' })
  expect(await flags.getNumberDetails('plan', FALLBACK)).toMatchObject({
    value: FALLBACK,
    errorCode: 'TYPE_MISMATCH',
  })
  expect(await flags.getBooleanDetails('off', false)).toMatchObject({ value: false, reason: 'DISABLED' })
  const split = Array.from({ length: 20 }, (_, n) =>
    flags.getStringValue('split', '', { targetingKey: `u${n}` }),
  )
  expect(new Set(await Promise.all(split))).toEqual(new Set(['A', 'B']))
})

test('a caller that modifies an object variant does not change the flag', async () => {
  const { flags, start, view } = await prepare('object/')
  await view.put('f', constantFlag([1]))
  await start()
  for (let n = 0; n < 20; n++) {
    const list = await flags.getObjectValue<number[]>('f', [])
    expect(list).toEqual([1])
    list.push(2)
  }
})

test('a malformed flag gives an error, and the other flags still work', async () => {
  const { flags, logged, start, view } = await prepare('bad/')
  await writer.put('bad/text', 'not JSON')
  await writer.hash('bad/hash').set({ f: '1' })
  await view.put('number', 7)
  await view.put('state', { ...constantFlag(1), state: 'ON' })
  await view.put('rule', { ...constantFlag(1), targeting: { unknown: [] } })
  await view.put('good', constantFlag(1))
  await start()
  const badKeys = ['hash', 'number', 'rule', 'state', 'text']
  const lines = badKeys.map((key) => expect.stringContaining(`flag "bad/${key}" is invalid: `))
  await expect.poll(() => logged).toEqual(lines) // before any evaluation
  for (const key of badKeys)
    expect(await flags.getNumberDetails(key, FALLBACK)).toMatchObject({
      value: FALLBACK,
      errorCode: 'PARSE_ERROR',
      errorMessage: expect.stringContaining(key),
    })
  expect(await flags.getNumberValue('good', FALLBACK)).toBe(1)
  expect(logged).toEqual(lines)
})

const MISSPELT = { state: 'ENABLED', variants: { on: 1, off: 0 }, defaultVariant: 'On' } as const
const MISSPELT_REASON = 'its defaultVariant is "On", but its variants are ["on","off"]'

test('an invalid flag is logged when it arrives, and again if it returns after a valid one', async () => {
  const { logged, start, view } = await prepare('{typo}/')
  await start()
  await view.put('f', MISSPELT)
  await expect.poll(() => logged.length).toBe(1)
  await view.put('f', constantFlag(1))
  await view.put('g', MISSPELT)
  await expect.poll(() => logged.length).toBe(2)
  await view.put('f', MISSPELT)
  await expect.poll(() => logged.length).toBe(3)
  expect(logged).toEqual(['f', 'g', 'f'].map((key) => `flag "{typo}/${key}" is invalid: ${MISSPELT_REASON}`))
})

test('many flags are all checked, but not in one iteration of the event loop', async () => {
  const { logged, start, view } = await prepare('many/')
  await Promise.all(Array.from({ length: 200 }, (_, n) => view.put(`f${n}`, MISSPELT)))
  await start()
  await new Promise(setImmediate)
  expect(logged.length).toBeLessThan(200)
  await expect.poll(() => logged.length).toBe(200)
})

test('without a logger, an invalid flag is a warning of the process', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  const provider = new CatenaryProvider(writer.view('warned/'))
  onTestFinished(() => provider.onClose().then(() => warn.mockRestore()))
  await writer.view('warned/').put('f', MISSPELT)
  await provider.initialize()
  await expect
    .poll(() => warn)
    .toHaveBeenCalledWith(`flag "warned/f" is invalid: ${MISSPELT_REASON}`, 'CatenaryWarning')
})

test('a flag with a misspelt result is logged, and its other results still work as in flagd', async () => {
  const { flags, logged, start, view } = await prepare('branch/')
  await view.put('f', { ...constantFlag(1), targeting: { if: [{ var: 'isPro' }, 'A'] } })
  await start()
  await expect.poll(() => logged).toEqual([expect.stringContaining('its targeting can return "A"')])
  expect(await flags.getNumberValue('f', FALLBACK)).toBe(1)
  expect(await flags.getNumberDetails('f', FALLBACK, { isPro: true })).toMatchObject({ errorCode: 'GENERAL' })
})

test('without a copy, an invalid flag is logged at its first evaluation, or when the copy is back', async () => {
  const { flags, logged, start, view } = await prepare('unseen/', { bytesMax: 10_000 })
  await view.put('filler', constantFlag('x'.repeat(20_000)))
  await Promise.all([
    view.put('read', MISSPELT),
    view.put('unread', MISSPELT),
    writer.put('unseen/text', '{'),
  ])
  await start()
  for (const key of ['read', 'text', 'read', 'text']) await flags.getNumberValue(key, FALLBACK)
  const loggedKeys = () => logged.map((line) => /"unseen\/(\w+)"/.exec(line)?.[1])
  expect(loggedKeys()).toEqual(['read', 'text'])
  await view.delete('filler')
  await expect.poll(loggedKeys).toEqual(['read', 'text', 'unread'])
})

test('a view with the codec refuses an invalid flag, and can mend one', async () => {
  const view = writer.view('codec/', { codec: flagCodec })
  await expect(view.put('f', MISSPELT)).rejects.toMatchObject({
    code: 'BAD_ARGUMENT',
    message: expect.stringContaining(MISSPELT_REASON),
  })
  expect(await view.get('f')).toBeNull()
  await writer.view('codec/').put('f', MISSPELT)
  await view.update('f', (flag) => flag && { ...flag, defaultVariant: 'on' })
  expect(await view.get('f')).toEqual({ ...MISSPELT, defaultVariant: 'on' })
})

test('beyond bytesMax, flags are read from the servers, and their changes are announced later', async () => {
  const { flags, changed, start, view } = await prepare('large/', { bytesMax: 10_000 })
  await view.put('gone', constantFlag(1))
  await start()
  await view.put('filler', constantFlag('x'.repeat(20_000))) // the flags now exceed bytesMax
  await view.delete('gone')
  await view.put('new', constantFlag(2))
  expect(await flags.getNumberValue('gone', FALLBACK)).toBe(FALLBACK)
  expect(await flags.getNumberValue('new', FALLBACK)).toBe(2)
  expect(flags.providerStatus).toBe('READY')
  await view.delete('filler') // they fit again
  await expect.poll(() => changed.flat()).toEqual(expect.arrayContaining(['gone', 'new']))
})

test('a provider starts although its flags exceed bytesMax', async () => {
  const { flags, start, view } = await prepare('full/', { bytesMax: 10_000 })
  await view.put('f', constantFlag('x'.repeat(20_000)))
  await start()
  expect(await flags.getStringValue('f', '')).toHaveLength(20_000)
})

test('by default, an outage gives errors and never an old flag', async () => {
  const { flags, start, untilStatus, view } = await prepare('strict/')
  await view.put('f', constantFlag(1))
  await start()
  proxy.cut = true
  await untilStatus('ERROR')
  expect(await flags.getNumberDetails('f', FALLBACK)).toMatchObject({ value: FALLBACK, errorCode: 'GENERAL' })
  proxy.cut = false
  await untilStatus('READY')
  expect(await flags.getNumberValue('f', FALLBACK)).toBe(1)
})

test('with ageMsMax, an outage gives old flags, which are marked as stale', async () => {
  const { flags, start, untilStatus, view } = await prepare('old/', { ageMsMax: Infinity })
  await view.put('f', constantFlag(1))
  await start()
  proxy.cut = true
  await untilStatus('STALE')
  expect(await flags.getNumberDetails('f', FALLBACK)).toMatchObject({ value: 1, reason: 'STALE' })
  proxy.cut = false
  await untilStatus('READY')
  expect(await flags.getNumberDetails('f', FALLBACK)).toMatchObject({ value: 1, reason: 'STATIC' })
})

test('an outage that outlasts ageMsMax becomes an error', async () => {
  const { flags, start, untilStatus, view } = await prepare('too-old/', { ageMsMax: 6000, timeoutMs: 50 })
  await view.put('f', constantFlag(1))
  await start()
  proxy.cut = true
  await untilStatus('ERROR')
  await expect.poll(() => flags.getNumberValue('f', FALLBACK)).toBe(FALLBACK)
})

test('a provider that was started in an outage becomes ready after it', async () => {
  const { flags, changed, start, untilStatus, view } = await prepare('late/')
  await view.put('f', constantFlag(1))
  proxy.cut = true
  await expect(start()).rejects.toMatchObject({ code: 'GENERAL' })
  proxy.cut = false
  await untilStatus('READY')
  expect(await flags.getNumberValue('f', FALLBACK)).toBe(1)
  expect(changed).toEqual([['f']]) // one event announces the flag that was loaded late
})

test('a MultiProvider that was started in an outage becomes ready after it', async () => {
  const { provider, flags, untilStatus, view } = await prepare('multi/')
  await view.put('f', constantFlag(1))
  proxy.cut = true
  await expect(OpenFeature.setProviderAndWait('multi/', new MultiProvider([{ provider }]))).rejects.toThrow()
  expect(flags.providerStatus).toBe('ERROR')
  proxy.cut = false
  await untilStatus('READY')
  expect(await flags.getNumberValue('f', FALLBACK)).toBe(1)
})

test('closing the client is fatal', async () => {
  const { client, provider, flags, start, untilStatus } = await prepare('fatal/')
  await start()
  await client.close()
  await untilStatus('FATAL')
  expect(await flags.getNumberDetails('f', FALLBACK)).toMatchObject({ errorCode: 'PROVIDER_FATAL' })
  await expect(provider.initialize()).rejects.toMatchObject({ code: 'PROVIDER_FATAL' })
})

test('closing the provider leaves no mirror, also while one is being opened', async () => {
  const view = writer.view('closed/')
  const open = vi.spyOn(view, 'mirror')
  const provider = new CatenaryProvider(view)
  // The first mirror is closed while it is being opened, and the second after it is open.
  await Promise.allSettled([provider.initialize(), provider.onClose()])
  await provider.initialize()
  await provider.onClose()
  const [aborted, closed] = open.mock.settledResults
  expect(aborted).toMatchObject({ type: 'rejected', value: { code: 'ABORTED' } })
  expect(closed?.value.status.state).toBe('closed')
})

test('bad arguments are refused at once', () => {
  expect(() => new CatenaryProvider(writer as never)).toThrow('give a view')
  expect(() => new CatenaryProvider(writer.view(''), { logger: {} as never })).toThrow('method `error`')
  for (const name of ['ageMsMax', 'bytesMax', 'logger', 'timeoutMs', 'unknown'])
    expect(() => new CatenaryProvider(writer.view(''), { [name]: -1 })).toThrow(name)
})
