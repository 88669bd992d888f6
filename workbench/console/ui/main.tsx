/** The page of a running store: its keys, its cluster and its health. The course is a page of its own. */
import { render } from 'preact'
import '../../learn/page/drawing/drawing.css'
import '../../learn/page/ui/style/base.css'
import '../../learn/page/ui/style/figure.css'
import { Logo } from '../../learn/page/ui/parts/logo.tsx'
import { Tabs } from '../../learn/page/ui/parts/tabs.tsx'
import { HealthPage } from './health-page.tsx'
import { toLine } from './keys/bytes.ts'
import { KeysView } from './keys/keys-view.tsx'
import { askBeforeDiscardingUnsaved } from './keys/unsaved.ts'
import { rememberSecret } from './request.ts'
import { formatRoute, parseFragment, type Route, routeToTab, TABS } from './route.ts'
import './live.css'
import { useLiveStream } from './live-stream.ts'
import { LiveView } from './live-view.tsx'
import { useStreamSlot } from './stream-slot.ts'

function LivePage({ route }: { readonly route: Route }) {
  const { tab } = route
  const slot = useStreamSlot(tab !== 'health')
  const cluster = useLiveStream(tab === 'cluster' && slot === 'held')
  return (
    <>
      <header class="top-bar">
        <Logo href="#keys" title="The keys of this store" />
        <Tabs label="pages" tabs={TABS} chosen={tab} onChoose={(next) => navigate({ ...route, tab: next })} />
        <span class="spring" />
        <a href="/course">Course</a>
      </header>
      <main class="page live">
        {slot === 'crowded' && (
          <p class="notice" role="alert">
            This window is not live, because the browser has too few connections. Close or hide another window
            of this page.
          </p>
        )}
        {tab === 'keys' && <KeysView route={route} navigate={navigate} mayStream={slot === 'held'} />}
        {tab === 'cluster' && slot !== 'crowded' && <LiveView state={cluster} />}
        {tab === 'health' && <HealthPage />}
      </main>
    </>
  )
}

const TITLE = document.title
let shownRoute = routeToTab('keys')

function show(route: Route): void {
  shownRoute = route
  const { tab, panel } = route
  document.title = tab === 'keys' && panel?.type === 'key' ? `${toLine(panel.name)} – ${TITLE}` : TITLE
  render(<LivePage route={route} />, document.getElementById('app') ?? document.body)
}

/** Shows a route, and puts it into the address bar. With `replace`, the browser's history does not grow. */
function navigate(route: Route, { replace = false } = {}): void {
  const fragment = formatRoute(route)
  if (replace || fragment === location.hash) history.replaceState(null, '', fragment)
  else history.pushState(null, '', fragment)
  show(route)
}

/**
 * Shows what the address names, and moves the secret from the address to the browser's storage. An address
 * that is not one of this page is redirected to the course.
 */
function openAddress(): void {
  const parsed = parseFragment(location.hash)
  if (parsed === null) return location.replace(`/course${location.search}${location.hash}`)
  // An address with only the secret keeps the route. A user may paste it after a link to a key was refused.
  const route = parsed.route ?? shownRoute
  if (parsed.secret === null) return show(route)
  rememberSecret(parsed.secret)
  navigate(route, { replace: true })
}

const prefersDark = matchMedia('(prefers-color-scheme: dark)')
function followSystemTheme(): void {
  document.documentElement.dataset['theme'] = prefersDark.matches ? 'dark' : 'light'
}

prefersDark.addEventListener('change', followSystemTheme)
addEventListener('hashchange', openAddress)
addEventListener('beforeunload', askBeforeDiscardingUnsaved)
followSystemTheme()
openAddress()
