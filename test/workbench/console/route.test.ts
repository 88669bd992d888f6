import { expect, test } from 'vitest'
import { fromText } from '../../../workbench/console/ui/keys/bytes.ts'
import { formatRoute, parseFragment, routeToKey, routeToTab } from '../../../workbench/console/ui/route.ts'

/** Parses a fragment after it has passed through the address bar, which escapes some characters. */
const open = (fragment: string) => parseFragment(new URL(fragment, 'http://127.0.0.1/').hash)

// A key is a string with one character for each byte. `fromText` gives the UTF-8 bytes of a text.
test.each(['user:1', 'a#b?c/d', '100%41', ' a+b ', 'a&secret=b', '..', fromText('größe/鍵'), '\xff\0\r\n'])(
  'a route to the key %j survives the address bar',
  (name) => {
    // The second argument is the list of keys beside which the key opens.
    const firstPage = routeToTab('keys')
    const thirdPage = { ...firstPage, prefix: name, pageEnds: [name, `${name}&`] }
    for (const route of [routeToKey(name), routeToKey(name, firstPage), routeToKey(name, thirdPage)])
      for (const tab of ['keys', 'health'] as const)
        expect(open(formatRoute({ ...route, tab }))).toEqual({ route: { ...route, tab }, secret: null })
  },
)

test('an address may be typed without escapes', () => {
  expect(open('#keys&key=größe/50% off')?.route).toEqual({
    tab: 'keys',
    prefix: fromText('größe/'),
    pageEnds: [],
    panel: { type: 'key', name: fromText('größe/50% off') },
  })
})

test('the secret is read from an address, and an address of the course is not a route', () => {
  expect(open('#secret=0a')).toEqual({ route: null, secret: '0a' })
  expect(open('#cluster&secret=0a')).toEqual({ route: routeToTab('cluster'), secret: '0a' })
  expect(open('')).toEqual({ route: routeToTab('keys'), secret: null })
  expect(open('#12/live'), 'a slide of chapter 12').toBeNull()
})
