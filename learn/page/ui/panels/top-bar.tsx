import { useState } from 'preact/hooks'
import { type DemonstratedMutantName, getMutantDemoScenario } from '../../board/mutants.ts'
import { memo } from '../parts/memo.tsx'
import { Menu, MenuItem } from '../parts/menu.tsx'
import { Select } from '../parts/select.tsx'
import { type PageState, type Theme, usePageStore } from '../run/page.ts'
import { setTheme } from '../run/theme.ts'

const THEMES: Readonly<Record<Theme, readonly [Theme, string]>> = {
  system: ['light', '◐'],
  light: ['dark', '☀'],
  dark: ['system', '☾'],
}

/** The menu of faults that affect the whole cluster, or the link between any two processes. */
function FaultsMenu({ names }: { readonly names: readonly string[] }) {
  const { runner } = usePageStore()
  const [from, setFrom] = useState(names[0] ?? '')
  const [to, setTo] = useState(names[1] ?? '')
  const cut = (both: boolean) => void runner.act({ type: 'cut', from, to, both })
  return (
    <Menu label="Faults" name="faults of everybody">
      <MenuItem danger onChoose={() => void runner.act({ type: 'blackout' })}>
        Power cut of everything
      </MenuItem>
      <MenuItem onChoose={() => void runner.act({ type: 'heal-all' })}>Repair every link</MenuItem>
      <MenuItem onChoose={() => void runner.act({ type: 'add-server' })}>Add a server</MenuItem>
      <MenuItem onChoose={() => void runner.act({ type: 'move-slot', key: 'x' })}>
        Move the slot of x to another chain
      </MenuItem>
      <fieldset class="link-faults">
        <legend>A link</legend>
        <Select name="one end" value={from} options={names} onChange={setFrom} />{' '}
        <Select name="other end" value={to} options={names} onChange={setTo} />
        <div class="choices">
          <MenuItem onChoose={() => cut(true)}>Cut both ways</MenuItem>
          <MenuItem onChoose={() => cut(false)}>Cut one way</MenuItem>
          <MenuItem onChoose={() => void runner.act({ type: 'slow-link', from, to, factor: 10 })}>
            Slow ×10
          </MenuItem>
          <MenuItem onChoose={() => void runner.act({ type: 'heal', from, to, both: true })}>Heal</MenuItem>
        </div>
      </fieldset>
      <p class="hint">Click the name of a process for faults of this process.</p>
    </Menu>
  )
}

interface TopBarProps {
  readonly state: PageState
  /** The names of all processes, separated by spaces. Empty if there is no run. */
  readonly names: string
  readonly mutant: DemonstratedMutantName | null
}

export const TopBar = memo(({ state, names, mutant }: TopBarProps) => {
  const page = usePageStore()
  const { theme, lecture, guideOpen, route } = state
  const [next, sign] = THEMES[theme]
  const onBoard = route.type === 'board'
  return (
    <header class="top-bar">
      <h1>
        <svg viewBox="0 0 32 20" aria-hidden="true">
          <path d="M2 3Q16 33 30 3" />
        </svg>
        <a href="#five-minutes" title="CRAQ in five minutes">
          Catenary
        </a>
      </h1>
      {onBoard && <BoardButtons guideOpen={guideOpen} names={names} />}
      <button
        type="button"
        aria-pressed={!onBoard}
        onClick={() => {
          location.hash = onBoard ? 'live' : 'board'
        }}
      >
        Real cluster
      </button>
      {mutant !== null && (
        <p class="mutant" title={getMutantDemoScenario(mutant).tryThis}>
          Deliberate bug: {getMutantDemoScenario(mutant).bug}
        </p>
      )}
      <span class="spring" />
      <button
        type="button"
        class="for-desks"
        title="full screen, for a lecture (f)"
        aria-pressed={lecture}
        onClick={() => setLectureMode(page, !lecture)}
      >
        Lecture
      </button>
      <button
        type="button"
        class="quiet"
        title={`colours: ${theme}; click for ${next}`}
        aria-label={`colours: ${theme}`}
        onClick={() => setTheme(page, next)}
      >
        {sign}
      </button>
      <button
        type="button"
        class="quiet for-desks"
        aria-label="keys"
        title="keys (?)"
        onClick={() => page.set({ dialog: 'keys' })}
      >
        ?
      </button>
    </header>
  )
})

/** The buttons that only a simulated run has. */
function BoardButtons({ guideOpen, names }: { readonly guideOpen: boolean; readonly names: string }) {
  const page = usePageStore()
  return (
    <>
      <button
        type="button"
        aria-pressed={guideOpen}
        title="hide or show the guide (g)"
        onClick={() => page.set({ guideOpen: !guideOpen })}
      >
        Guide
      </button>
      <button
        type="button"
        title="another seed, other options, or a rule left out"
        onClick={() => page.set({ dialog: 'setup' })}
      >
        New run
      </button>
      {names !== '' && <FaultsMenu names={names.split(' ')} />}
      <button
        type="button"
        title="a link that replays exactly this"
        onClick={() => page.set({ dialog: 'share' })}
      >
        Share
      </button>
    </>
  )
}

/** Switches lecture mode on or off. It uses large text, and full screen if the browser allows it. */
export function setLectureMode(page: ReturnType<typeof usePageStore>, lecture: boolean): void {
  page.set({ lecture, guideOpen: !lecture })
  if (lecture) void document.documentElement.requestFullscreen?.().catch(() => undefined)
  else if (document.fullscreenElement !== null) void document.exitFullscreen()
}
