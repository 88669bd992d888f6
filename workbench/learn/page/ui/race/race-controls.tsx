import { COMPARED_PROTOCOLS_MAX, COMPARED_PROTOCOLS_MIN, RACE_SETTING_SLIDERS } from '../../race/changes.ts'
import {
  RACE_PROTOCOL_NAMES,
  RACE_PROTOCOLS,
  type RaceConditions,
  type RaceProtocolName,
  REPLICA_POSITIONS,
  type ReplicaPosition,
} from '../../race/conditions.ts'
import { memo } from '../parts/memo.tsx'
import { Select } from '../parts/select.tsx'
import type { RacePlayer } from './race-player.ts'

const POSITION_TEXTS: Readonly<Record<ReplicaPosition, string>> = {
  first: 'head or leader',
  second: 'second replica',
  last: 'last replica',
}

interface ControlsProps {
  readonly player: RacePlayer
  readonly conditions: RaceConditions
}

/** Lets the visitor change a race's conditions, crash a replica or undo that, and choose the protocols. */
export const RaceControls = memo(({ player, conditions }: ControlsProps) => (
  <div class="race-controls">
    <div class="race-sliders">
      {RACE_SETTING_SLIDERS.map(({ name, label, unit, ...range }) => (
        <div key={name}>
          <span>
            {name === 'slowness' ? (
              <Select
                name="the slow replica"
                value={conditions.slow}
                options={REPLICA_POSITIONS.map((position) => [position, POSITION_TEXTS[position]] as const)}
                onChange={(slow) => player.change({ slow })}
              />
            ) : (
              label
            )}{' '}
            <b>
              {name === 'slowness' && conditions.slowness === 1
                ? 'is not slow'
                : `${conditions[name]}${unit}`}
            </b>
          </span>
          <input
            type="range"
            aria-label={label}
            {...range}
            value={conditions[name]}
            onInput={(event) => player.change({ [name]: event.currentTarget.valueAsNumber })}
          />
        </div>
      ))}
    </div>
    <fieldset aria-label="crash">
      Crash now:
      {REPLICA_POSITIONS.map((position) => (
        <button
          key={position}
          type="button"
          aria-pressed={conditions.crash?.position === position}
          onClick={() =>
            conditions.crash?.position === position ? player.change({ crash: null }) : player.crash(position)
          }
        >
          {POSITION_TEXTS[position]}
        </button>
      ))}
    </fieldset>
    <ProtocolChoice player={player} conditions={conditions} />
  </div>
))

/** Lets the visitor choose up to four protocols. Choosing a fifth replaces the last one. */
function ProtocolChoice({ player, conditions: { protocols } }: ControlsProps) {
  const toggled = (name: RaceProtocolName) =>
    protocols.includes(name)
      ? protocols.filter((each) => each !== name)
      : RACE_PROTOCOL_NAMES.filter(
          (each) => each === name || protocols.slice(0, COMPARED_PROTOCOLS_MAX - 1).includes(each),
        )
  return (
    <fieldset aria-label="protocols">
      {RACE_PROTOCOL_NAMES.map((name) => (
        <button
          key={name}
          type="button"
          aria-pressed={protocols.includes(name)}
          disabled={toggled(name).length < COMPARED_PROTOCOLS_MIN}
          onClick={() => player.change({ protocols: toggled(name) })}
        >
          {RACE_PROTOCOLS[name].title}
        </button>
      ))}
    </fieldset>
  )
}
